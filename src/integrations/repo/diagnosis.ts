/** What `quorate doctor` finds in a checkout that was set up for coding agents. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { type Finding, fail, ok, warn } from '../../base/reporting/finding.ts';
import { Background, type Endpoint } from './background.ts';
import { Checkouts, inspectCheckout, isProxied, proxyProblem } from './checkouts.ts';
import type { Inspection } from './settings/inspection.ts';

const check = 'repo';

/** Returns nothing for a checkout that was never set up. `again` is the command that sets it up. */
export async function checkCheckout(root: string, state: string, again: string): Promise<readonly Finding[]> {
  const background = new Background(state);
  if (!new Checkouts(background.folder).has(root)) return [];
  const run = `Run: ${again}`;
  const endpoint = background.endpoint();
  if (endpoint === undefined) {
    return [fail(check, `${root} has hooks of quorate, but ${background.folder} has no background process`, run)];
  }
  return [
    await checkProcess(background, endpoint, run),
    ...(isProxied(process.env) ? [warn(check, 'an HTTP proxy is set', proxyProblem)] : []),
    ...inspectCheckout(root, endpoint, again).flatMap(findingsOf),
  ];
}

async function checkProcess(background: Background, { hook, port }: Endpoint, run: string): Promise<Finding> {
  const missing = [hook, `${hook}.mjs`, join(background.folder, 'header')].find((file) => !existsSync(file));
  if (missing !== undefined) return fail(check, `the hooks need ${missing}, which is missing`, run);
  try {
    if (await background.answers()) return ok(check, `the background process answers at port ${port}`);
    return fail(check, 'the background process does not run, so edits are not checked', run);
  } catch (error) {
    return fail(check, 'the background process hangs, so edits are not checked', messageOf(error));
  }
}

function findingsOf({ name, except, hooks, tools, leak, step }: Inspection): readonly Finding[] {
  const found = [
    hooks && fail(check, `${name}: edits are not checked`, hooks),
    !hooks && step && warn(check, `${name}: edits are not checked yet`, `You must ${step}.`),
    tools && tools !== hooks && warn(check, `${name}: the tools of quorate are missing`, tools),
    leak && fail(check, `${name}: the secret can get into a commit`, leak),
  ].filter((one) => typeof one === 'object');
  const but = except === undefined ? '' : `, but not ${except}`;
  return found.length > 0 ? found : [ok(check, `${name} asks before each edit, and has the tools${but}`)];
}
