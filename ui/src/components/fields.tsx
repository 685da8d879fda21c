// Form fields. They keep their own values, so a page that re-renders never disturbs input.

import type { ComponentChildren } from "preact";
import { useId } from "preact/hooks";
import { scope, vhostNames } from "../state/preferences";
import { account } from "../state/session";

interface FieldProps {
  name: string;
  label: string;
  hint?: string;
  initial?: string | number;
  required?: boolean;
  placeholder?: string;
  onValue?(value: string): void;
}

interface Control {
  id: string;
  name: string;
  required?: boolean;
  "aria-describedby"?: string;
}

function Field(props: FieldProps & { control(attributes: Control): ComponentChildren }) {
  const id = useId();
  const { name, label, hint, required, onValue } = props;
  return (
    <div class="field" onInput={(event) => onValue?.((event.target as HTMLInputElement).value)}>
      <label for={id}>{label}</label>
      {props.control({ id, name, required, "aria-describedby": hint && `${id}-hint` })}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

export function Input(props: FieldProps & { type?: "password" | "number"; autocomplete?: string }) {
  const attributes = {
    type: props.type as "text",
    defaultValue: props.initial,
    placeholder: props.placeholder,
    autocomplete: props.autocomplete ?? "off",
    autocapitalize: "none" as const,
    spellcheck: false,
  };
  return <Field {...props} control={(control) => <input {...control} {...attributes} />} />;
}

export function TextArea(props: FieldProps & { rows?: number }) {
  const { initial: defaultValue, placeholder, rows = 3 } = props;
  const attributes = { defaultValue, placeholder, rows, spellcheck: false };
  return <Field {...props} control={(control) => <textarea {...control} {...attributes} />} />;
}

/** The empty option is shown as `placeholder`. */
export function Select(props: FieldProps & { options: string[]; labelOf?(value: string): string }) {
  const options = props.options.map((value) => (
    <option key={value} value={value} selected={value === props.initial}>
      {value ? (props.labelOf?.(value) ?? value) : props.placeholder}
    </option>
  ));
  return <Field {...props} control={(control) => <select {...control}>{options}</select>} />;
}

export function VhostSelect({ initial = scope.value }: { initial?: string }) {
  const options = account().configure_vhosts ?? vhostNames.value;
  return <Select name="vhost" label="Virtual host" options={options} initial={initial} required />;
}

export function Checkbox(props: { name: string; label: string; initial?: boolean }) {
  return (
    <label class="checkbox">
      <input type="checkbox" name={props.name} defaultChecked={props.initial} />
      {props.label}
    </label>
  );
}
