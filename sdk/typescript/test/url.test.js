import assert from "node:assert/strict";
import { test } from "node:test";
import { parseHosts, parseUrl } from "../dist/esm/firemq/url.js";

test("an unescaped password never becomes the address or the virtual host", () => {
  for (const separator of "/?#\\") {
    assert.throws(() => parseHosts(`fire://bob:123${separator}s3cret@broker`), /percent-encode/);
  }
  assert.equal(parseUrl("fire://bob:p@ss@broker/a%40b").vhost, "a@b");
});

test("a URL lists hosts", () => {
  assert.deepEqual(
    parseHosts("fire://u:a,b@h:1,[::1]/x,y").map((it) =>
      [it.host, it.port, it.password, it.vhost].join(" "),
    ),
    ["h 1 a,b x,y", "[::1] 5673 a,b x,y"],
  );
  for (const url of ["fire://h,/v", "fire://a,fire://b", "h"])
    assert.throws(() => parseHosts(url), TypeError);
});
