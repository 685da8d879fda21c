// Modal dialogs. The open one is rendered outside the page, so polling cannot change or close it.

import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { messageOf } from "../api/client";
import { refresh } from "../api/polling";
import { navigate, route } from "../state/route";
import { accountName } from "../state/session";
import { createStore, useStore } from "../state/store";
import { useSubmit, type Values } from "./form";
import { Failure } from "./status";
import { toast } from "./toast";

const current = createStore<VNode | null>(null);
export const closeDialog = () => current.set(null);
route.subscribe(closeDialog);
accountName.subscribe(closeDialog);

export const openDialog = (dialog: VNode) => current.set(dialog);

/** A notice that reports success, optionally with the page or the dialog to show next. */
export type Outcome = string | { notice: string; page?: string[]; dialog?: VNode };

/**
 * Runs the open dialog's action. If that dialog has closed meanwhile, the user is doing something
 * else, so only a notice appears.
 */
export async function conclude(label: string, action: () => Promise<Outcome>) {
  const origin = current.value;
  try {
    const outcome = await action();
    const { notice, page, dialog } = typeof outcome === "string" ? { notice: outcome } : outcome;
    if (current.value !== origin) return toast(notice);
    if (dialog) return openDialog(dialog);
    closeDialog();
    if (page) navigate(...page);
    toast(notice);
  } catch (error) {
    if (current.value === origin) throw error;
    toast(`“${label}” failed. ${messageOf(error)}`);
  } finally {
    refresh();
  }
}

export function DialogHost() {
  return useStore(current);
}

export function Dialog({ title, children }: { title: string; children: ComponentChildren }) {
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    // Closing returns the focus to the button that opened the dialog.
    return () => dialog?.close();
  }, []);
  return (
    <dialog ref={ref} aria-label={title} onCancel={closeDialog}>
      <h2>{title}</h2>
      {children}
    </dialog>
  );
}

export function DialogFooter(props: { close?: string; children?: ComponentChildren }) {
  return (
    <footer class="actions">
      <button type="button" onClick={closeDialog}>
        {props.close ?? "Cancel"}
      </button>
      {props.children}
    </footer>
  );
}

interface FormProps {
  title: string;
  /** The label of the submit button. */
  submit: string;
  /** The label of the button that closes the dialog. */
  close?: string;
  danger?: boolean;
  run(values: Values): Promise<Outcome>;
  children: ComponentChildren;
}

function FormDialog(props: FormProps & { label: string }) {
  const { busy, error, onSubmit } = useSubmit((values) =>
    conclude(props.label, () => props.run(values)),
  );
  return (
    <Dialog title={props.title}>
      <form class="stack" onSubmit={onSubmit}>
        {props.children}
        <Failure message={error} />
        <DialogFooter close={props.close}>
          <button type="submit" class={props.danger ? "danger solid" : "primary"} aria-busy={busy}>
            {props.submit}
          </button>
        </DialogFooter>
      </form>
    </Dialog>
  );
}

/** A button that opens a form, or asks for confirmation. */
export function Action(
  props: Omit<FormProps, "submit"> & { label: string; submit?: string; primary?: boolean },
) {
  const { label, primary, danger, submit = label } = props;
  return (
    <button
      type="button"
      class={danger ? "danger" : primary ? "primary" : undefined}
      aria-haspopup="dialog"
      onClick={() => openDialog(<FormDialog {...props} submit={submit} />)}
    >
      {label}
    </button>
  );
}
