// The fields of the setting `throttles`: a list of throttles, each with a list of limits.

import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Input, Select } from "../../components/fields";
import { LIST, SCOPES, textsOf, throttlesOf } from "./throttleValues";

const MISSING: Record<string, string> = { shared: "share one limit", unthrottled: "have no limit" };

export function ThrottleFields({ hint, stored }: { hint: string; stored: unknown }) {
  const throttles = throttlesOf(stored);
  return (
    <fieldset class="field">
      <legend>{LIST}</legend>
      <small>{hint}</small>
      <Rows name={LIST} noun="throttle" count={throttles.length} min={0}>
        {(prefix, index) => <Throttle prefix={prefix} initial={textsOf(throttles[index])} />}
      </Rows>
    </fieldset>
  );
}

function Throttle({ prefix, initial }: { prefix: string; initial: ReturnType<typeof textsOf> }) {
  const [scope, setScope] = useState(initial.scope);
  return (
    <>
      <div class="fields">
        <Input name={`${prefix}.name`} label="Throttle name" initial={initial.name} />
        <Select
          name={`${prefix}.scope`}
          label="Applies to"
          options={Object.keys(SCOPES)}
          labelOf={(it) => SCOPES[it] ?? it}
          initial={initial.scope}
          onValue={setScope}
        />
      </div>
      {scope === "header" && (
        <Input
          name={`${prefix}.header`}
          label="Header"
          hint="Separate several with commas. Among them, fairness-key stands for the tenant."
          initial={initial.header}
        />
      )}
      <Rows name={`${prefix}.limits`} noun="limit" count={initial.limits.length} min={1}>
        {(row, index) => (
          <div class="fields">
            <Input name={`${row}.limit`} label="Limit" initial={initial.limits[index]?.limit} />
            <Input
              name={`${row}.window`}
              label="Window"
              initial={initial.limits[index]?.window}
              placeholder="such as 1 min"
            />
          </div>
        )}
      </Rows>
      <div class="fields">
        <Select
          name={`${prefix}.counts`}
          label="Counts"
          options={["deliveries", "cost"]}
          initial={initial.counts}
        />
        {scope !== "all" && (
          <Select
            name={`${prefix}.missing`}
            label={scope === "tenant" ? "Jobs without a tenant" : "Jobs without the header"}
            options={Object.keys(MISSING)}
            labelOf={(it) => MISSING[it] ?? it}
            initial={initial.missing}
          />
        )}
      </div>
    </>
  );
}

/** Rows that the user adds and removes. The form's values of `name` are their prefixes. */
function Rows(props: {
  name: string;
  noun: string;
  count: number;
  min: number;
  children(prefix: string, index: number): ComponentChildren;
}) {
  const { name, noun, count, min } = props;
  const [indexes, setIndexes] = useState(() => [...Array(count).keys()]);
  const next = useRef(count);
  const list = useRef<HTMLDivElement>(null);
  const focusTarget = useRef<string>(undefined);
  const change = (changed: number[], selector: string) => {
    setIndexes(changed);
    focusTarget.current = selector;
    // As any other edit does, this discards a preview.
    list.current?.dispatchEvent(new Event("input", { bubbles: true }));
  };
  useLayoutEffect(() => {
    if (focusTarget.current) list.current?.querySelector<HTMLElement>(focusTarget.current)?.focus();
    focusTarget.current = undefined;
  });
  const add = () =>
    change([...indexes, next.current++], ":scope > fieldset:last-of-type .field input");
  const remove = (index: number) =>
    change(
      indexes.filter((it) => it !== index),
      ":scope > button",
    );
  return (
    <div ref={list} class={`rows ${noun}s`}>
      {indexes.map((index, position) => (
        <fieldset key={index} aria-label={`${noun} ${position + 1}`}>
          <input type="hidden" name={name} value={`${name}.${index}`} />
          {props.children(`${name}.${index}`, index)}
          {indexes.length > min && (
            <button type="button" onClick={() => remove(index)}>
              Remove {noun}
            </button>
          )}
        </fieldset>
      ))}
      <button type="button" onClick={add}>
        Add {noun}
      </button>
    </div>
  );
}
