/** What `quorate doctor` says of those who decide. */
import { describe, expect, it } from 'vitest';
import type { MeshStatus } from '../../../src/admin.ts';
import { diagnoseAgreement } from '../../../src/control/diagnosis/agreement.ts';
import { type Mesh, QuorateError } from '../../../src/index.ts';

const { signal } = new AbortController();
const status = (changes: Partial<MeshStatus['coordination']> = {}): MeshStatus['coordination'] =>
  ({ pending: 0, failure: undefined, ...changes }) as MeshStatus['coordination'];
const well = { lag: 0, active: true };

/** A mesh with validators `a`, `b`, … of these healths, a majority of which must agree. */
function decidedBy(...healths: (typeof well | undefined)[]): Mesh {
  const all = healths.map((health, at) => ({ id: 'abcdef'[at], primary: at === 0, health }));
  const set = { validators: all.map(({ id }) => id), quorum: Math.floor(all.length / 2) + 1 };
  const coordination = { validators: { list: () => set, health: async () => all } };
  return { coordination, membership: { nameOf: String } } as unknown as Mesh;
}
const withoutValidators = {
  coordination: {
    validators: {
      list: () => {
        throw new QuorateError('NO_VALIDATORS', 'None.');
      },
    },
  },
} as unknown as Mesh;

describe('those who decide', () => {
  it('are found by their ids where they have no names', async () => {
    const mesh = { ...decidedBy(undefined), membership: { nameOf: (id: string) => `…${id}` } } as unknown as Mesh;
    const [check] = await diagnoseAgreement(mesh, status(), signal);
    expect(check?.advice).toContain("which node is …a, run 'quorate keygen --data-dir DIR'");
  });

  it.each<[string, Mesh, string, string]>([
    ['all answer', decidedBy(well, well, well), 'ok', '3 of 3 validators answer, 2 are needed'],
    ['one decides alone', decidedBy(well), 'ok', '1 is needed'],
    ['one is silent', decidedBy(well, undefined, well), 'warn', '2 of 3 validators answer, 2 are needed'],
    ['most are silent', decidedBy(well, undefined, undefined), 'fail', 'nothing can be decided: 1 of 3'],
    ['one is far behind', decidedBy(well, { ...well, lag: 900 }), 'warn', 'b: behind'],
    ['they change the primary', decidedBy({ ...well, active: false }), 'warn', 'a: behind, or changing the primary'],
    ['there are none', withoutValidators, 'warn', 'knows no validators'],
  ])('%s', async (_what, mesh, level, found) => {
    const [check] = await diagnoseAgreement(mesh, status(), signal);
    expect(check).toMatchObject({ check: 'agreement', level, found: expect.stringContaining(found) });
    expect(check?.advice === undefined).toBe(level === 'ok');
  });

  it('are missed once somebody wants something decided', async () => {
    const [check] = await diagnoseAgreement(withoutValidators, status({ pending: 2 }), signal);
    expect(check).toMatchObject({ level: 'fail', found: expect.stringContaining('commands wait: 2') });
  });

  it('are not needed by a node that decides in its zone', async () => {
    const zone = { group: 'g', validators: ['a'], present: ['a'], quorum: 1 };
    const cutOff = [decidedBy(undefined), withoutValidators];
    for (const mesh of cutOff) {
      const checks = await diagnoseAgreement(mesh, status({ pending: 2, zone } as never), signal);
      expect(checks).toMatchObject([
        { check: 'agreement', level: 'ok' },
        { check: 'mesh', level: 'warn' },
      ]);
    }
  });
});
