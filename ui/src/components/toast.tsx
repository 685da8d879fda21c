// A short message that reports the result of an action.

import { createStore, useStore } from "../state/store";

const message = createStore("");
let timer = 0;

export function toast(text: string) {
  message.set(text);
  clearTimeout(timer);
  timer = window.setTimeout(() => message.set(""), 5000);
}

export function ToastHost() {
  const text = useStore(message);
  return <div role="status">{text && <p class="toast">{text}</p>}</div>;
}
