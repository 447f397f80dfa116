/** APPEND alone, by all clients to few keys: what was acknowledged is there at the end, see ../final/appends.ts. */
import { isOk, type WorkloadKind } from './kind.ts';

export const APPEND_KINDS: readonly WorkloadKind[] = [
  {
    name: 'append-only',
    weight: 3,
    draw: ({ names, settings, random }) => ({
      key: names.tail(),
      cell: names.cell(),
      quorum: Math.floor(settings.n / 2) + 1,
      isStrict: random.chance(0.5),
    }),
    run: (step, { key, cell, quorum, isStrict }) => {
      const how = ['KVD.WITH', ...(isStrict === true ? ['STRICT'] : []), 'R', `${quorum}`, 'W', `${quorum}`];
      step.call([...how, 'APPEND', `${key}`, `${cell}`], (reply) => {
        if (isOk(reply)) step.history.appended.push({ key: `${key}`, cell: `${cell}` });
        step.end(reply);
      });
    },
  },
];
