import { partialReasons } from "../api/polling";
import { Notice } from "../components/status";
import { Prose } from "../components/values";
import { useStore } from "../state/store";

/** Says which nodes of a cluster the page's answers lack. */
export function PartialNotice() {
  const reasons = [...new Set(useStore(partialReasons).values())];
  if (reasons.length === 0) return null;
  return (
    <div class="banners" role="status">
      <Notice tone="warning" title="This page lacks the connections and jobs of some nodes.">
        {reasons.map((text) => (
          <p key={text}>
            <Prose text={`${text}.`} />
          </p>
        ))}
      </Notice>
    </div>
  );
}
