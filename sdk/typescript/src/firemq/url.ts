const DEFAULT_PORTS = { fire: 5673, fires: 5674, ws: 15672, wss: 15671 };

/** The parts of a connection URL. */
export interface Endpoint {
  scheme: keyof typeof DEFAULT_PORTS;
  host: string;
  port: number;
  /** The WebSocket URL, without credentials. */
  href: string;
  vhost: string;
  username: string;
  password: string;
}

/** The endpoints of one URL, which differ only in their addresses. */
export type Endpoints = [Endpoint, ...Endpoint[]];

/** Returns an endpoint for each of a URL's comma-separated hosts. */
export function parseHosts(text: string): Endpoints {
  if (/,\s*\w+:\/\//.test(text)) {
    throw new TypeError("the URL contains another URL; use scheme://host1,host2");
  }
  const [, start, hosts = "", end] =
    /^([^/]*\/\/(?:[^/?#\\]*@)?)([^/?#\\]*)(.*)$/s.exec(text) ?? [];
  // With an empty host, `URL` would take the path for the host.
  const urls = hosts.split(",").map((host) => host.trim() && `${start}${host.trim()}${end}`);
  return urls.map(parseUrl) as Endpoints;
}

export function parseUrl(text: string): Endpoint {
  try {
    const [, scheme, rest] = /^(fires?|wss?)(:\/\/.*)$/.exec(text) as unknown as [
      string,
      Endpoint["scheme"],
      string,
    ];
    // Older browsers parse only the standard schemes, and each of those hides its own default port.
    const url = new URL(`http${rest}`);
    // An unescaped character in the password would turn a part of it into the address.
    if (`${url.pathname}${url.search}${url.hash}`.includes("@")) throw new TypeError();
    const port = Number(url.port || new URL(`https${rest}`).port || DEFAULT_PORTS[scheme]);
    const path = url.pathname.slice(1);
    const vhost = scheme.startsWith("ws")
      ? url.searchParams.get("vhost")
      : decodeURIComponent(path);
    return {
      scheme,
      host: url.hostname,
      port,
      href: `${scheme}://${url.hostname}:${port}/${path || "fire"}${url.search}`,
      vhost: vhost || "/",
      username: decodeURIComponent(url.username) || "guest",
      password: decodeURIComponent(url.password) || "guest",
    };
  } catch {
    // The original error would contain the URL, and so the password.
    throw new TypeError(
      "the FireMQ URL is invalid; use fire://user:password@host:port/vhost, or fires, ws or wss, and percent-encode the password",
    );
  }
}
