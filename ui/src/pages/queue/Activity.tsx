// A queue's failures, times, findings, charts, types, tenants and consumers. All counts beside a
// chart come from its own samples.

import type { Schemas } from "../../api/client";
import type { QueueInfo } from "../../api/objects";
import { useApi } from "../../api/polling";
import { Chart, type Timeline } from "../../components/Chart";
import { Card } from "../../components/layout";
import * as format from "../../format";
import { href } from "../../state/route";
import { DAY, HOUR, PeriodBar, useAge, useMarks } from "../period";
import { RATES, STATES } from "../states";
import { Tenants } from "../tenant/Tenants";
import type { QueueAccess } from "./access";
import { Consumers } from "./Consumers";
import { FailureChart, FailureStat } from "./Failures";
import { Findings } from "./Findings";
import { useHistory } from "./history";
import { Ledger, OutcomeChart } from "./Outcomes";
import { isUnexplained, QueueAttention, SAME_FINDING } from "./QueueAttention";
import { JobTypes, TimeStats } from "./Times";
import { WaitChart } from "./Waits";

type History = Timeline<Schemas["QueueHistorySample"]>;

const AGES = [HOUR, DAY];

export function Activity({ queue, access }: { queue: QueueInfo; access?: QueueAccess }) {
  const { vhost, name, attention } = queue;
  const mayInspect = Boolean(access?.inspect);
  const age = useAge(AGES);
  const period = age === DAY ? "last_day" : "last_hour";
  const { ledger, ...history } = useHistory(queue, age);
  const timeline = { ...history, marks: useMarks({ vhost, queue: name, age }) };
  const isDeadLetterQueue = Boolean(access?.automatic_dead_letter_queue);
  const hasTimes = (mayInspect || access?.read) && !isDeadLetterQueue;
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/times";
  const times = useApi(path, hasTimes ? queue : null, { everyMs: 4000 }).data;
  return (
    <>
      <PeriodBar ages={AGES} since={history.samples[0]?.at_ms}>
        {hasTimes && <a href={href("running", vhost, name)}>Running jobs</a>}
        <a href={href("events", vhost, name)}>Events</a>
      </PeriodBar>
      {hasTimes && (
        <TimeStats
          times={times}
          period={period}
          first={<FailureStat samples={history.samples} />}
        />
      )}
      {access && attention && (
        <QueueAttention queue={queue} when={(it) => !mayInspect || isUnexplained(it)} />
      )}
      {mayInspect && (
        <Findings
          queue={queue}
          needsAttention={Boolean(attention)}
          hasVerdict={Boolean(attention && isUnexplained(attention))}
          repeated={SAME_FINDING[attention?.code ?? ""]}
        />
      )}
      <Charts queue={queue} timeline={timeline} isDeadLetterQueue={isDeadLetterQueue} />
      {times && (
        <JobTypes queue={queue} times={times} period={period} mayRead={Boolean(access?.read)} />
      )}
      {mayInspect && <Tenants queue={queue} />}
      <Consumers queue={queue} mayInspect={mayInspect} />
      <div class="columns">
        <RateChart {...timeline} />
        {ledger && <Ledger of={ledger} />}
      </div>
    </>
  );
}

function Charts(props: { queue: QueueInfo; timeline: History; isDeadLetterQueue: boolean }) {
  const { queue, timeline } = props;
  const hasJobs = !props.isDeadLetterQueue;
  const oldestMs = queue.oldest_message_age_ms;
  const oldest =
    hasJobs || oldestMs == null ? "" : ` · oldest waiting: ${format.duration(oldestMs)}`;
  return (
    <>
      {hasJobs && (
        <div class="columns">
          <FailureChart {...timeline} />
          <WaitChart {...timeline} oldestMs={oldestMs} />
        </div>
      )}
      <div class="columns">
        <Card title="Where jobs are" aside={format.bytes(queue.message_bytes) + oldest}>
          <Chart
            label="Depths over time"
            series={STATES}
            {...timeline}
            unit={format.count}
            stacked
            total
          />
        </Card>
        <OutcomeChart {...timeline} />
      </div>
    </>
  );
}

function RateChart(timeline: History) {
  return (
    <Card title="Job rates">
      <Chart label="Rates over time" series={RATES} {...timeline} unit={format.rate} />
    </Card>
  );
}
