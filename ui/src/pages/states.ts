// The states of messages, with the same colours in every chart.

import type { Series } from "../components/Chart";

export interface Depths {
  at_ms: number;
  ready: number;
  inFlight: number;
  delayed: number;
  throttled: number;
  blocked: number;
}

export const STATES: Series<Depths>[] = [
  { label: "Ready", color: "blue", value: (it) => it.ready },
  { label: "In flight", color: "green", value: (it) => it.inFlight },
  { label: "Delayed", color: "violet", value: (it) => it.delayed },
  { label: "Throttled", color: "amber", value: (it) => it.throttled },
  { label: "Blocked", color: "rose", value: (it) => it.blocked },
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
