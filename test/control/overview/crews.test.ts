import { expect, it } from 'vitest';
import { type CrewLink, rowOfCrew } from '../../../src/control/overview/crews.ts';

/** Returns a crew of sites that are online, of which two reach each other if `areNear` says so. */
function crewOf(size: number, areNear: (one: number, other: number) => boolean): CrewLink[] {
  const all = Array.from({ length: size }, (_, at) => at);
  return all.map((one) => {
    const reaches = all.filter((other) => other !== one && areNear(one, other)).map((other) => `s${other}`);
    const crewReport = { at: 0, reaches, waiting: [], carried: [] };
    return { name: `s${one}`, crew: 'shop', state: 'online', backlog: { outgoing: 0, incoming: 0 }, crewReport };
  });
}

const firstRows = (crew: CrewLink[]): string[] =>
  rowOfCrew('shop', crew)
    .members.slice(0, 4)
    .map(({ name, reaches }) => `${name}: ${reaches}`);

it('names a site that is cut off once, and puts the unusual rows of a large crew first', () => {
  const crew = crewOf(64, (one, other) => one !== 40 && other !== 40 && ![one, other].every((at) => at >= 62));
  expect(rowOfCrew('shop', crew)).toMatchObject({
    summary: '64 online; 1 apart from most others',
    notes: ['No site that is online reaches s40.'],
  });
  expect(firstRows(crew)).toEqual([
    's40: nobody',
    's62: all the rest but s63',
    's63: all the rest but s62',
    's0: all the rest',
  ]);
});

it('names the shorter side of a split', () => {
  const crew = crewOf(10, (one, other) => one < 2 === other < 2);
  expect(firstRows(crew)).toEqual(['s0: s1', 's1: s0', 's2: all but s0, s1', 's3: all but s0, s1']);
  expect(rowOfCrew('shop', crew).summary).toBe('10 online; 2 apart from most others');
});

it('does not say whom a site reaches that is offline', () => {
  const [first, ...others] = crewOf(2, () => true) as [CrewLink, CrewLink];
  expect(firstRows([{ ...first, state: 'offline' }, ...others])[0]).toBe('s0: ');
});

it('does not take a site without a report for one that reaches nobody', () => {
  const crew = crewOf(2, () => true).map((site) => ({ ...site, crewReport: undefined }));
  expect(rowOfCrew('shop', crew)).toMatchObject({ summary: '2 online; 2 not reporting', notes: [] });
  expect(firstRows(crew)).toEqual(['s0: ', 's1: ']);
});
