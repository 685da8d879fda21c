// The driver on a platform's own WebSocket.

import { connect } from "tanda-client/firemq/browser";
import { Driver } from "./driver.js";
import { firemq } from "./firemq.js";

export const start = (write) => new Driver(write, [firemq(connect)]);
