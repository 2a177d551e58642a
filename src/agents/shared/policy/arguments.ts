/** The checks of what applications and operators say about the hosts of a kind. */
import * as v from 'valibot';
import { custom } from '../../../base/checks/arguments.ts';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import { maxHosts, plainKind } from './host-commands.ts';

export const plainKindProblem = "must have at most 64 letters, digits and '_.@-' in order to have hosts";

export const hostsOption = custom<readonly NodeId[] | 'any'>((given) => {
  if (given === 'any') return undefined;
  if (!Array.isArray(given) || given.length === 0 || given.length > maxHosts)
    return `must be a list of 1 to ${maxHosts} node ids, or 'any'`;
  return [...given].every(isNodeId)
    ? undefined
    : "must have whole node ids, since any node can claim a name. 'quorate keygen --data-dir DIR' prints one";
});

export const assignArguments = v.object({
  kind: v.pipe(v.string('must be the name of a kind'), v.regex(plainKind, plainKindProblem)),
  hosts: hostsOption,
});
