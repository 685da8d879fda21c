// An action whose dialog asks the broker for its effects before the user can confirm it.

import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { conclude, Dialog, DialogFooter, type Outcome, openDialog } from "./dialog";
import { useSubmit, type Values } from "./form";
import { Failure } from "./status";

export interface Plan {
  effects: ComponentChildren;
  danger?: boolean;
  /** Absent if there is nothing to do. */
  run?(values: Values): Promise<Outcome>;
}

interface Props {
  label: string;
  title: string;
  /** The label of the button that confirms the plan, if it differs from `label`. */
  submit?: string;
  /** The label of the button that closes the dialog. */
  close?: string;
  danger?: boolean;
  primary?: boolean;
  /** `signal` aborts when a field changes or the dialog closes. */
  plan(values: Values, signal: AbortSignal): Promise<Plan>;
  /** The fields that the plan depends on. Without any, the dialog plans when it opens. */
  children?: ComponentChildren;
}

export function PlannedAction(props: Props) {
  return (
    <button
      type="button"
      class={props.danger ? "danger" : props.primary ? "primary" : undefined}
      aria-haspopup="dialog"
      onClick={() => openDialog(<PlanDialog {...props} />)}
    >
      {props.label}
    </button>
  );
}

function PlanDialog({ children: fields, ...props }: Props) {
  const form = useRef<HTMLFormElement>(null);
  const abort = useRef(new AbortController());
  const [plan, setPlan] = useState<Plan>();
  const { busy, error, onSubmit } = useSubmit(async (values) => {
    const run = plan?.run;
    if (run) return conclude(props.label, () => run(values));
    abort.current = new AbortController();
    const { signal } = abort.current;
    const next = await props.plan(values, signal);
    if (!signal.aborted) setPlan(next);
  });
  const discardPlan = () => {
    abort.current.abort();
    setPlan(undefined);
  };
  useLayoutEffect(() => {
    if (!fields) form.current?.requestSubmit();
    return () => abort.current.abort();
  }, [fields]);
  useEffect(() => {
    if (plan || error) form.current?.querySelector("footer")?.scrollIntoView();
  }, [plan, error]);
  const planLabel = fields ? "Preview" : error && "Try again";
  const label = plan?.run ? (props.submit ?? props.label) : planLabel;
  return (
    <Dialog title={props.title}>
      <form ref={form} class="stack" onSubmit={onSubmit}>
        {fields && (
          <div class="stack" onInput={discardPlan}>
            {fields}
          </div>
        )}
        <div class="stack" aria-live="polite">
          {plan ? plan.effects : busy && <p class="muted">Counting jobs…</p>}
        </div>
        <Failure message={error} />
        <DialogFooter close={props.close}>
          {label && (
            <button
              type="submit"
              class={plan && (plan.danger || props.danger) ? "danger solid" : "primary"}
              aria-busy={busy}
              // A double click on Preview must not confirm a plan that the user has not read.
              onClick={(event) => event.detail > 1 && event.preventDefault()}
            >
              {label}
            </button>
          )}
        </DialogFooter>
      </form>
    </Dialog>
  );
}
