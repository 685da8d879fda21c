// A short message that reports the result of an action.

import { createStore, useStore } from "../state/store";

const SHOWN_MS = 4000;
const READING_MS_PER_CHARACTER = 50;

const message = createStore("");
let timer = 0;

export function toast(text: string) {
  message.set(text);
  clearTimeout(timer);
  timer = window.setTimeout(
    () => message.set(""),
    SHOWN_MS + text.length * READING_MS_PER_CHARACTER,
  );
}

export function ToastHost() {
  const text = useStore(message);
  // Only a popover can appear above an open dialog.
  const notice = (
    <p key={text} class="toast" popover="manual" ref={(it) => it?.showPopover()}>
      {text}
    </p>
  );
  return <div role="status">{text && notice}</div>;
}
