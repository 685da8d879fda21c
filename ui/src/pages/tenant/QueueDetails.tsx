// What a tenant has in one queue, and why it waits.

import type { Schemas } from "../../api/client";
import { Card } from "../../components/layout";
import { MessageLink } from "../../components/links";
import * as format from "../../format";
import { hrefWith } from "../../state/route";
import { BatchTable } from "../batch/BatchTable";
import { FindingNotice } from "../queue/Findings";
import { PauseOrResume } from "../queue/Pause";
import { RedriveTenant } from "./DeadLetters";

type Props = { report: Schemas["Tenant"]; row: Schemas["TenantQueue"] };

export function QueueDetails({ report: { vhost, key: tenant, pause }, row }: Props) {
  const queue = { vhost, name: row.name };
  const tab = (name: string) =>
    hrefWith(["queues", vhost, row.name, name], { fairness_key: tenant });
  const isStopped = Boolean(row.controls?.pause || row.controls?.cooldown);
  // No queue can end a pause of the whole virtual host.
  const mayPause = row.may_configure && !pause && (isStopped || !row.automatic_dead_letter_queue);
  const hasMessages = row.waiting + row.in_flight + row.dead_letters > 0;
  const actions = (
    <>
      {row.may_read && hasMessages && <a href={tab("messages")}>Browse</a>}
      {mayPause && <PauseOrResume queue={queue} tenant={tenant} isPaused={isStopped} />}
      {row.may_read && row.dead_letters > 0 && <RedriveTenant queue={queue} tenant={tenant} />}
    </>
  );
  const schedules = format.plural(row.schedules, "schedule");
  return (
    <Card title={row.name} aside={actions}>
      <div class="findings">
        {row.findings.map((it, index) => (
          // The advice names commands for what this page has as links and buttons.
          <FindingNotice key={index} finding={it} queue={queue} />
        ))}
        {!row.controls && row.waiting > 0 && (
          <p class="muted">
            To see why jobs wait, you need the configure permission or the monitoring tag.
          </p>
        )}
        {row.first_message_id && (
          <p>
            The oldest {row.dead_letters > 0 ? "dead letter" : "due job"} is{" "}
            <MessageLink queue={queue} id={row.first_message_id} />.
          </p>
        )}
        {row.running.map((it) => (
          <p key={it.id}>
            Job <MessageLink queue={queue} id={it.id} /> has been in flight for{" "}
            {format.duration(it.age_ms)}.
          </p>
        ))}
        {row.schedules > 0 && (
          <p>
            The tenant has {row.may_read ? <a href={tab("schedules")}>{schedules}</a> : schedules}.
          </p>
        )}
        {row.batches > 0 && (
          <p>
            The tenant has{" "}
            <a href={tab("batches")}>
              {format.count(row.batches)} active {row.batches === 1 ? "batch" : "batches"}
            </a>
            .
          </p>
        )}
      </div>
      {row.first_batches.length > 0 && (
        <BatchTable queue={queue} batches={row.first_batches} mayCancel={row.may_read} />
      )}
    </Card>
  );
}
