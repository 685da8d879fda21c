// The driver on Node's sockets.

import { readFileSync } from "node:fs";
import { connect } from "tanda-client/firemq";
import { Driver, mapEntries } from "./driver.js";
import { fila } from "./fila.js";
import { firemq } from "./firemq.js";
import { jobs } from "./jobs.js";
import { management } from "./management.js";

const readTls = (paths) => mapEntries(paths, (name, path) => [name, path && readFileSync(path)]);

export const start = (write) =>
  new Driver(write, [firemq(connect, readTls), fila(readTls), management(readTls), jobs(readTls)]);
