/** Runs a command on the key, and shows its steps as a timeline. */
import { type Reply, useAction } from '../api.ts';
import { milliseconds } from '../format.ts';
import { Badge, Card, Failure, Loading, submitted, Table } from '../parts.tsx';
import type { KeyAddress } from '../route.ts';

export function Trace({ address }: { address: KeyAddress }) {
  const { run, data, error, isBusy } = useAction('trace');
  return (
    <Card title="Trace" aside={<span class="muted">The command really runs, so a write changes the key.</span>}>
      <form class="fields" onSubmit={submitted((fields) => run({ ...address, ...fields }))}>
        <label>
          Command
          <input name="command" class="data" defaultValue="TYPE" required />
        </label>
        <label class="wide">
          Arguments after the key
          <input name="args" class="data" />
        </label>
        <button type="submit" aria-disabled={isBusy}>
          Run and trace
        </button>
      </form>
      <Failure error={error} />
      {isBusy && <Loading />}
      {data && (
        <>
          <pre class={data.error === null ? 'data' : 'data bad'}>{data.error ?? data.reply}</pre>
          <p class="muted" role="status">
            Answered in {milliseconds(data.us / 1000)}
            {data.consistent && `. Leader: ${data.consistent.leader ?? 'none'}, in term ${data.consistent.term}`}.
          </p>
          {data.requests.map((request) => (
            <Timeline request={request} />
          ))}
        </>
      )}
    </Card>
  );
}

function Timeline({ request }: { request: Reply<'trace'>['requests'][number] }) {
  const { kind, outcome, coordinator, n, r, w, why } = request;
  // Another node counts from when it got the request, so its steps are placed after the step that forwarded it.
  const startOf = (by: string) =>
    by === request.entry ? 0 : (request.steps.find(({ step, node }) => step === 'forwarded' && node === by)?.us ?? 0);
  const steps = request.steps
    .map((step) => ({ ...step, us: startOf(step.by) + step.us }))
    .toSorted((a, b) => a.us - b.us);
  const percent = (us: number) => `${(100 * us) / Math.max(1, request.us, steps.at(-1)?.us ?? 0)}%`;
  return (
    <>
      <p>
        <Badge tone={outcome === 'ok' ? 'good' : 'bad'}>
          {kind}: {outcome}
        </Badge>{' '}
        Coordinator: {coordinator ?? 'none'}. N={n} R={r} W={w}. {why}
      </p>
      <Table
        columns={['At', 'Node', 'Step', 'Timeline', 'Reported by', 'Note']}
        empty="No replica was asked."
        rows={steps.map(({ us, node, step, by, note }, i) => {
          const fromUs = steps.slice(0, i).findLast((earlier) => earlier.node === node && earlier.by === by)?.us ?? us;
          return [
            milliseconds(us / 1000),
            node,
            step,
            <div class="track">
              <div style={{ marginLeft: percent(fromUs), width: percent(us - fromUs) }} />
            </div>,
            by,
            note,
          ];
        })}
      />
    </>
  );
}
