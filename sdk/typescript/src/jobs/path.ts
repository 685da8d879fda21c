// Positions within a job's arguments.

export type Path = (string | number)[];
export type Container = Record<PropertyKey, unknown>;

export function isContainer(value: unknown): value is Container {
  return typeof value === "object" && value !== null;
}

export function valueAt(root: unknown, path: readonly PropertyKey[]): unknown {
  return path.reduce((it, key) => (isContainer(it) ? it[key] : undefined), root);
}

/** Returns a text such as `order.items[2]`. */
export function pathText(path: Path): string {
  const step = (key: string | number) =>
    typeof key === "string" && /^[\p{L}_$][\p{L}\d_$]*$/u.test(key)
      ? `.${key}`
      : `[${JSON.stringify(key)}]`;
  return path.map(step).join("").replace(/^\./, "");
}
