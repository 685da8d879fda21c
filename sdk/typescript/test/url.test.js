import assert from "node:assert/strict";
import { test } from "node:test";
import { parseUrl } from "../dist/esm/firemq/url.js";

test("an unescaped password never becomes the address or the virtual host", () => {
  for (const separator of "/?#\\") {
    assert.throws(() => parseUrl(`fire://bob:123${separator}s3cret@broker`), /percent-encode/);
  }
  assert.equal(parseUrl("fire://bob:p@ss@broker/a%40b").vhost, "a@b");
});
