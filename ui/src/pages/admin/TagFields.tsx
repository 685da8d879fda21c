// The tags in a user's form.

import { Checkbox, Input } from "../../components/fields";
import type { Values } from "../../components/form";

const KNOWN = ["administrator", "monitoring", "policymaker", "management", "impersonator"];
/** The first letters of the known tags differ, and few other words share this many. */
const PREFIX_LENGTH = 4;

export function TagFields({ tags = [] }: { tags?: string[] }) {
  return (
    <>
      <fieldset class="field">
        <legend>Tags</legend>
        <div class="fields">
          {KNOWN.map((it) => (
            <Checkbox key={it} name={`tag-${it}`} label={it} initial={tags.includes(it)} />
          ))}
        </div>
        <small>This UI needs one of the first four.</small>
      </fieldset>
      <Input
        name="tags"
        label="Other tags"
        hint="Separated by commas. They grant nothing."
        initial={tags.filter((it) => !KNOWN.includes(it)).join(", ")}
      />
    </>
  );
}

/** Refuses a new tag that resembles a known one, because it would grant nothing. */
export function tagsOf(values: Values, stored: string[] = []): string[] {
  const others = values.list("tags");
  for (const tag of others.filter((it) => !stored.includes(it))) {
    if (/\s/.test(tag)) throw new Error(`The tag “${tag}” has a space. Separate tags with commas.`);
    const meant = KNOWN.find((it) => tag.toLowerCase().startsWith(it.slice(0, PREFIX_LENGTH)));
    if (meant) throw new Error(`Remove “${tag}” from the other tags, and select ${meant} above.`);
  }
  return [...KNOWN.filter((it) => values.has(`tag-${it}`)), ...others];
}
