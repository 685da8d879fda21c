// Reads and submits forms.

import { useState } from "preact/hooks";
import { messageOf } from "../api/client";
import { exactNumber, parseJson } from "../api/json";
import { COUNT, type Units, withoutUnit, withUnit } from "./units";

export class Values {
  constructor(
    private readonly data: FormData,
    private readonly form: HTMLFormElement,
  ) {}

  /** Typed text loses the spaces at its ends, which nobody sees. A stored value keeps them. */
  text(name: string): string {
    const text = this.exact(name);
    const initial = this.field(name)?.defaultValue ?? text;
    return text === initial ? text : text.trim();
  }

  /** For passwords and payloads. */
  exact(name: string): string {
    return String(this.data.get(name) ?? "");
  }

  file(name: string): Blob {
    return new Blob([this.data.get(name) ?? ""]);
  }

  has(name: string): boolean {
    return this.data.has(name);
  }

  /** The values of the fields that share a name. */
  all(name: string): string[] {
    return this.data.getAll(name).map(String);
  }

  /** Undefined for an empty field. */
  number(name: string): number | undefined {
    const text = this.text(name);
    if (text === "") return undefined;
    return /^-?\d+$/.test(text) ? exactNumber(BigInt(text)) : Number(text);
  }

  /** A whole number, converted to the smallest of the `units`. Undefined for an empty field. */
  integer(name: string, rule: { units?: Units; min?: number; max?: number } = {}) {
    const { units = COUNT, min = -Infinity, max = Infinity } = rule;
    const text = this.text(name);
    if (text === "") return undefined;
    const value = withoutUnit(text, units);
    const names = Object.keys(units).filter(Boolean).join(", ");
    if (value === undefined) {
      const problem = /^\d+$/.test(text) ? `needs a unit after ${text}` : `cannot be “${text}”`;
      const advice = `Enter a whole number${names && ` with one of the units ${names}`}`;
      throw this.error(name, `${problem}. ${advice}.`);
    }
    if (value < min || value > max) {
      const [low, high] = [min, max].map((it) => withUnit(it, units));
      const range = max === Infinity ? `${low} or more` : `a value from ${low} to ${high}`;
      throw this.error(name, `cannot be “${text}”. Enter ${range}.`);
    }
    return exactNumber(value);
  }

  list(name: string): string[] {
    return this.text(name)
      .split(/[,\n]/)
      .map((item) => item.trim())
      .filter(Boolean);
  }

  /** Undefined for an empty field. */
  json(name: string): unknown {
    try {
      return this.text(name) === "" ? undefined : parseJson(this.text(name));
    } catch (error) {
      throw this.error(name, `is not valid JSON: ${messageOf(error)}`);
    }
  }

  /** A JSON object; an empty field is an empty object. */
  object(name: string): Record<string, unknown> {
    const value = this.text(name) === "" ? {} : this.json(name);
    if (value === null || Object.getPrototypeOf(value) !== Object.prototype) {
      throw this.error(name, 'must be a JSON object, such as {"name": "value"}.');
    }
    return value as Record<string, unknown>;
  }

  /** An error that starts with the field's label. */
  error(name: string, problem: string): Error {
    const label = this.field(name)?.labels?.[0]?.textContent ?? name;
    return new Error(`The field “${label}” ${problem}`);
  }

  private field(name: string) {
    return this.form.elements.namedItem(name) as Partial<HTMLInputElement> | null;
  }
}

/** Runs `action` when a form is submitted. The values include the button that was pressed. */
export function useSubmit(action: (values: Values) => unknown) {
  const [state, setState] = useState<{ busy?: boolean; error?: string }>({});
  const onSubmit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (state.busy) return;
    const form = event.currentTarget as HTMLFormElement;
    const data = new FormData(form, event.submitter);
    setState({ busy: true });
    try {
      await action(new Values(data, form));
      setState({});
    } catch (error) {
      setState({ error: messageOf(error) });
    }
  };
  return { ...state, onSubmit };
}
