/** Acts as if no validator lied: passes on and proposes unsigned commands that it has made up for others. */
import { requestBody, requestBytes } from '../../../../src/protocols/pbft/encoding.ts';
import { makeBatch, proposalBytes, type Request } from '../../../../src/protocols/pbft/messages.ts';
import type { ReplicaState } from '../../../../src/protocols/pbft/state.ts';
import type { Adversary, Corruption } from '../node.ts';

function forged({ replicated, context }: ReplicaState): Request[] {
  return [...replicated.sessions.sessions].slice(0, 4).map(([client, { id, acknowledged }]) => {
    const operation = { kind: 'commands', commands: [Buffer.from('forged')] } as const;
    const content = { client, session: id, number: acknowledged + 5, acknowledged, operation };
    const signature = context.groupId;
    return { type: 'request', ...content, signature, bytes: requestBytes(requestBody(content), signature) };
  });
}

export function forger({ peers, sign, state, send, self }: Corruption): Adversary {
  return {
    name: 'forger',
    tick() {
      const current = state();
      for (const request of current === undefined ? [] : forged(current)) {
        if (request.client !== self) for (const to of peers) send(to, request);
      }
    },
    outgoing(_, message) {
      const current = state();
      const isOwn = message.type === 'prePrepare' && message.replica === self;
      if (!isOwn || current === undefined || message.batch === undefined) return [message];
      const { epoch, view, seq } = message;
      const { groupId } = current.context;
      const batch = makeBatch(message.batch.time, forged(current));
      const signature = sign(proposalBytes(groupId, 'prePrepare', epoch, view, seq, batch.digest));
      return [{ ...message, batch, digest: batch.digest, signature }, { ...message, signature: groupId }, message];
    },
  };
}
