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
  ready: number;
  inFlight: number;
  delayed: number;
  throttled: number;
  behind: number;
  parked: number;
}

export const STATES: Series<Depths>[] = [
  { label: "Ready", color: "blue", value: (it) => it.ready },
  { label: "In flight", color: "green", value: (it) => it.inFlight },
  { label: "Delayed", color: "violet", value: (it) => it.delayed },
  { label: "Throttled", color: "amber", value: (it) => it.throttled },
  { label: "Waiting for order", color: "cyan", value: (it) => it.behind },
  { label: "Parked", color: "rose", value: (it) => it.parked },
];

export interface Rates {
  at_ms: number;
  publish: number;
  deliver: number;
  ack: number;
}

export const RATES: Series<Rates>[] = [
  { label: "Published", color: "blue", value: (it) => it.publish },
  { label: "Delivered", color: "amber", value: (it) => it.deliver },
  { label: "Acknowledged", color: "green", value: (it) => it.ack },
];
