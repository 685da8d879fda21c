// The states of messages, with the same words and colours on every page.

import type { Series } from "../components/Chart";
import * as format from "../format";

const WORDS: Record<string, string> = {
  leased: "in flight",
  behind: "waiting for order",
  stopped: "waiting for order (after parked)",
};

/** The manual's word for a state of the API. */
export const stateWord = (state: string) => WORDS[state] ?? format.words(state);

export interface Depths {
  at_ms: number;
  messages: number;
  ready: number;
  in_flight: number;
  delayed: number;
  /** The part of `delayed` that waits for a retry, if it is known. */
  retrying?: number | null;
  throttled: number;
  behind: number;
  parked: number;
}

/** The states add up to `messages`. */
export const STATES: Series<Depths>[] = [
  { label: "Ready", color: "blue", value: (it) => it.ready },
  { label: "In flight", color: "green", value: (it) => it.in_flight },
  { label: "Retrying", color: "rose", value: (it) => it.retrying },
  {
    label: "Delayed",
    color: "violet",
    value: (it) => (it.retrying == null ? null : it.delayed - it.retrying),
  },
  {
    label: "Retrying or delayed",
    color: "violet",
    rare: true,
    value: (it) => (it.retrying == null ? it.delayed : null),
  },
  { label: "Throttled", color: "amber", rare: true, value: (it) => it.throttled },
  { label: "Waiting for order", color: "cyan", rare: true, value: (it) => it.behind },
  { label: "Parked", color: "brown", rare: true, value: (it) => it.parked },
  {
    label: "Dead-lettering",
    color: "grey",
    rare: true,
    value: (it) =>
      it.messages - it.ready - it.in_flight - it.delayed - it.throttled - it.behind - it.parked,
  },
];

export interface Rates {
  at_ms: number;
  publish_rate?: number | null;
  deliver_rate?: number | null;
  redeliver_rate?: number | null;
  ack_rate?: number | null;
}

export const RATES: Series<Rates>[] = [
  { label: "Published", color: "blue", value: (it) => it.publish_rate },
  { label: "Delivered", color: "amber", value: (it) => it.deliver_rate },
  { label: "Acknowledged", color: "green", value: (it) => it.ack_rate },
  { label: "Redelivered", color: "rose", rare: true, value: (it) => it.redeliver_rate },
];
