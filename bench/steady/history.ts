/** Ages stores by real calls. Measurements run on copies, so that each begins with the same history. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Place } from '../peers/place.ts';
import { Deployment } from './deployment.ts';
import type { Agents, Load } from './loads.ts';
import type { Setup } from './system.ts';

export interface History {
  /** The folder of all aged stores. */
  readonly stores: string;
  readonly agents: Agents;
  readonly actions: number;
}

/** A day less than the retention, so that no action expires during a run. */
const usableMs = 6 * 86_400_000;
const progressSeconds = 10;

const folderOf = ({ system, validators }: Setup, { stores, actions, agents }: History): string =>
  join(stores, [system, validators, actions, agents.count].join('-'));

/** Adds the actions that a store lacks, for `seconds` at most. */
export async function age(setup: Setup, history: History, seconds: number): Promise<void> {
  const { agents, actions } = history;
  const folder = folderOf(setup, history);
  const [begun, complete] = [join(folder, 'begun'), join(folder, 'complete')];
  mkdirSync(folder, { recursive: true });
  if (!existsSync(begun)) writeFileSync(begun, '');
  assert.ok(Date.now() - statSync(begun).mtimeMs < usableMs, `The history in ${folder} is expiring. Delete it.`);
  if (existsSync(complete)) return;

  const endsAt = performance.now() + seconds * 1_000;
  await using place = new Place();
  const deployment = await Deployment.start({ ...setup, eager: true }, place, folder);
  // Without users' keys in the history, calls that have one would be measured on an empty part of the index.
  const load: Load = { agents, method: 'add', callers: 512, keyedShare: 0.25 };
  let done = await deployment.application.ask('total', agents);
  deployment.totals.set(agents, done);
  while (done < actions && performance.now() < endsAt) {
    const left = Math.min(progressSeconds, (endsAt - performance.now()) / 1_000);
    done += (await deployment.run(load, { calls: actions - done, seconds: left })).calls;
    console.error(`ageing ${folder}: ${done} of ${actions} actions`);
  }
  if (done >= actions) await deployment.application.ask('checkHistory', actions);
  await deployment.stop();
  if (done >= actions) writeFileSync(complete, '');
}

/** Starts a system on a copy of its aged store. */
export async function startAged(setup: Setup, place: Place, folder: string, history: History): Promise<Deployment> {
  cpSync(folderOf(setup, history), folder, { recursive: true });
  execFileSync('sync', ['--file-system', folder]); // Otherwise the copy would reach the disk during the rounds.
  const deployment = await Deployment.start(setup, place, folder);
  deployment.totals.set(history.agents, history.actions);
  return deployment;
}
