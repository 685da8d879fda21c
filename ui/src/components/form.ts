// Reads and submits forms.

import { useState } from "preact/hooks";
import { messageOf } from "../api/client";

export class Values {
  constructor(private readonly data: FormData) {}

  /** Without the spaces at its ends, which nobody sees in a field. */
  text(name: string): string {
    return this.exact(name).trim();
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

  /** Undefined for an empty field. */
  number(name: string): number | undefined {
    return this.text(name) === "" ? undefined : Number(this.text(name));
  }

  list(name: string): string[] {
    return this.text(name)
      .split(/[,\n]/)
      .map((item) => item.trim())
      .filter(Boolean);
  }

  /** A JSON object; an empty field is an empty object. */
  object(name: string): Record<string, unknown> {
    let value: unknown;
    try {
      value = JSON.parse(this.text(name) || "{}");
    } catch (error) {
      throw new Error(`The field “${name}” is not valid JSON: ${messageOf(error)}`);
    }
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      throw new Error(`The field “${name}” must be a JSON object, such as {"name": "value"}.`);
    }
    return value as Record<string, unknown>;
  }
}

/** Runs `action` when a form is submitted. The values include the button that was pressed. */
export function useSubmit(action: (values: Values) => unknown) {
  const [state, setState] = useState<{ busy?: boolean; error?: string }>({});
  const onSubmit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (state.busy) return;
    const data = new FormData(event.currentTarget as HTMLFormElement, event.submitter);
    setState({ busy: true });
    try {
      await action(new Values(data));
      setState({});
    } catch (error) {
      setState({ error: messageOf(error) });
    }
  };
  return { ...state, onSubmit };
}
