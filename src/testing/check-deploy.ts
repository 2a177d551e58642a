/** `checkDeploy`: tries new code against the open runs of a mesh, before that code is deployed. */

import * as v from 'valibot';
import type { AgentDefinition } from '../agents/api/agents.ts';
import type { Deploys } from '../agents/durable/deploys/deploys.ts';
import type { DeployCheckOptions, DeployReport } from '../agents/durable/deploys/report.ts';
import { homesInWords } from '../base/absent-homes.ts';
import { checkCall, custom, functionOf, invalid } from '../base/checks/arguments.ts';
import { decodePayload, encodePayload } from '../base/encoding/codec.ts';
import { QuorateError } from '../base/errors.ts';
import { type DeployControl, deploysOf } from '../base/forwarding.ts';
import { untilAborted } from '../base/runtime/waiting.ts';
import { createMesh } from '../control/create-mesh.ts';
import { machinesArgument, type RecoverOptions } from '../node/backup/recover.ts';
import type { Mesh } from '../node/mesh.ts';
import type { Answer } from '../protocols/store/declare.ts';
import { maxQueryBytes } from '../protocols/store/machine/limits.ts';
import { otherVersion, type StateReader } from '../protocols/store/store.ts';
import { encryptionKeyArgument } from '../storage/encryption/keys.ts';
import { isAgentDefinition } from '../work/workflows/agent-definition.ts';

/** A definition of an agent, or a function that defines workflows and kinds on the mesh that it is given. */
export type DeployedCode = AgentDefinition<unknown, unknown> | ((mesh: Mesh) => unknown);

/** The file of `quorate backup`, with the options that `recoverDataDir` would need. */
export interface BackupToCheck extends Omit<RecoverOptions, 'homes'> {
  readonly backup: string;
}

type RemoteState = Pick<DeployControl, 'homes' | 'query' | 'load'>;

const isCode = (given: unknown): boolean => typeof given === 'function' || isAgentDefinition(given);
const checkArguments = v.object({
  code: custom<DeployedCode[]>((given) =>
    (given as unknown[]).length > 0 && (given as unknown[]).every(isCode)
      ? undefined
      : 'must be definitions of defineAgent, or functions that take a mesh and define workflows and kinds on it',
  ),
  openOnly: v.optional(v.boolean('must be true or false')),
  onProblem: v.optional(functionOf()),
  onProgress: v.optional(functionOf()),
  onAbsent: v.optional(functionOf()),
  signal: v.optional(v.instance(AbortSignal, 'must be an AbortSignal')),
});
const backupArguments = v.object({
  backup: v.string('must be a path'),
  machines: machinesArgument,
  encryptionKey: encryptionKeyArgument,
});

/**
 * Replays the open calls and runs of a mesh or a backup against new code, and migrates the states of its agents. It runs
 * no step and writes nothing. The report names each that would break, and the patch that it needs. A run that has
 * taken a patch which the code does not know counts as broken, also if the code has no list and would continue it.
 *
 * Rejects with `NO_QUORUM` if a home of the mesh cannot be read.
 *
 * @remarks
 * A function in `code` gets an empty mesh of its own, which runs nothing that is defined on it. Each open call gets its
 * agent's `local` or factory, so those do run, as does the code between steps.
 *
 * A call that the old code continues after the check can still come to a changed line. So keep the old path behind
 * `flow.patched` even if the check passes without.
 *
 * @example
 * const { problems, skipped } = await checkDeploy(mesh, [account, defineWorkflows]);
 * assert.deepEqual([problems, skipped], [[], {}]);
 */
export async function checkDeploy(
  of: Mesh | BackupToCheck,
  code: DeployedCode | readonly DeployedCode[],
  options: DeployCheckOptions = {},
): Promise<DeployReport> {
  const all = checkCall('checkDeploy', checkArguments, options, { code: [code].flat() }).code;
  const run = async (readers: readonly StateReader[]): Promise<DeployReport> => {
    await using own = await createMesh({ mode: 'local', archive: false });
    const deploys = deploysOf(own) as Deploys;
    deploys.collect();
    for (const one of all) {
      if (typeof one === 'function') await untilAborted(Promise.resolve(one(own)), options.signal);
      else own.agents.host(one);
    }
    if (!deploys.hasCode) throw invalid('Nothing can be checked', { code: 'defines no workflow and no durable agent' });
    return await deploys.check(readers, options);
  };
  if ('backup' in Object(of)) {
    const { backup, ...recovery } = checkCall('the backup', backupArguments, of as BackupToCheck);
    const { withBackedUpState } = await import('../node/backup/backed-up-state.ts');
    return withBackedUpState(backup, recovery as RecoverOptions, (readers, lacks) => {
      if (lacks.length > 0 && options.onAbsent === undefined) {
        const text = `${backup} lacks ${homesInWords(lacks)}. Check a backup of each, or the live mesh. To check this part alone, pass onAbsent (--without '${lacks.join()}').`;
        throw new QuorateError('INVALID_ARGUMENT', text, { absent: lacks });
      }
      for (const home of lacks) options.onAbsent?.(home);
      return run(readers);
    });
  }
  // The command line passes the node of another process in place of a mesh.
  if ('query' in Object(of)) return run(await readersOver(of as unknown as RemoteState));
  if (!('agents' in Object(of))) throw invalid('Nothing can be checked', { of: 'must be a mesh, or { backup: FILE }' });
  const live = deploysOf(of as Mesh) as Deploys;
  return run(await readersOver(live, live.clock));
}

const readersOver = async (state: RemoteState, clock?: StateReader['clock']): Promise<StateReader[]> =>
  (await state.homes()).map((home) => ({ ...readerOver(state, home), clock }));

const readerOver = (state: RemoteState, home: string): StateReader => ({
  home,
  async query(query) {
    const decoded = decodePayload(await state.query(encodePayload(query, maxQueryBytes), home));
    if (!decoded.ok) throw otherVersion();
    return decoded.value as unknown as Answer;
  },
  load: (stored) => state.load(stored, home),
});
