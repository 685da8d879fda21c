import assert from "node:assert/strict";
import { test } from "node:test";
import { impreciseIntegers } from "../dist/esm/jobs/precision.js";

test("the shortest imprecise integer is found at any offset, also after other digits", () => {
  for (let length = 0; length < 40; length++) {
    for (const filler of ["x".repeat(length), "123456789012345x".repeat(3).slice(0, length)]) {
      const find = (integer) => impreciseIntegers(Buffer.from(`{"a":"${filler}","b":${integer}}`));
      assert.deepEqual([find("9007199254740993"), find("900719925474099")], [[["b"]], []]);
    }
  }
});
