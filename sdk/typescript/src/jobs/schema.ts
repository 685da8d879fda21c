/** A validator that implements Standard Schema 1, as those of Zod, Valibot and ArkType do. */
export interface StandardSchema<Input, Output = Input> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation<Output>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type Result<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** What a validator returns. */
export type Validation<Output> = Result<Output> | Promise<Result<Output>>;

export interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export function isPending<T>(validation: Validation<T>): validation is Promise<Result<T>> {
  return "then" in validation;
}

export function keysOf({ path = [] }: Issue): PropertyKey[] {
  return Array.from(path, (it) => (typeof it === "object" ? it.key : it));
}

export function describeIssues(issues: readonly Issue[]): string {
  const describe = (issue: Issue) => {
    const field = keysOf(issue).map(String).join(".");
    return field ? `${field}: ${issue.message}` : issue.message;
  };
  return issues.map(describe).join("; ");
}
