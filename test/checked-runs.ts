/**
 * Runs `checkRun` after each command of every machine in this thread, on the runs that the command has touched.
 * `setup.ts` loads it for each test, and a simulation with a thread of its own loads it there.
 */
import { CoordinationMachine } from '../src/protocols/store/machine/machine.ts';
import { checkRun } from '../src/work/workflows/journal/check-run.ts';
import { Change, Runs } from '../src/work/workflows/journal/rows/change.ts';
import { readRun } from '../src/work/workflows/journal/rows/run.ts';

/** A validator outlives what a reducer throws, so the findings are kept for the end of the test. */
const broken = new Set<string>();
const touched = new Set<number>();
let latest: Change | undefined;
let isOn = true;

/** Turns the checks off until the test ends. It is for one that counts the reads of rows. */
export function skipRunChecks(): void {
  isOn = false;
}

function checkTouched({ rows, declared }: Change): void {
  for (const number of touched) {
    const run = readRun(rows, number);
    for (const invariant of run === undefined ? [] : checkRun(rows, declared, run)) {
      if (broken.size < 5) broken.add(`${invariant}: ${JSON.stringify({ ...run, ofFeatures: undefined })}`);
    }
  }
}

const { saveOne } = Runs.prototype;
Runs.prototype.saveOne = function (run) {
  touched.add(run.number);
  saveOne.call(this, run);
};

const { save } = Change.prototype;
Change.prototype.save = function () {
  latest = this;
  save.call(this);
};

const { apply } = CoordinationMachine.prototype;
CoordinationMachine.prototype.apply = function (command, context) {
  touched.clear();
  latest = undefined;
  const answer = apply.call(this, command, context);
  if (isOn && latest !== undefined) checkTouched(latest);
  return answer;
};

/** Throws if a command has broken an invariant since the last call. It also turns the checks on again. */
export function assertRunsSound(): void {
  const found = [...broken];
  broken.clear();
  isOn = true;
  if (found.length > 0) throw new Error(`A command has broken the invariants of a run:\n${found.join('\n')}`);
}
