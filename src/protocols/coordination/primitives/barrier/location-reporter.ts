/** A validator's part in disputes about the locations of participants (`locations.ts`). */
import * as v from 'valibot';
import { reportUnless } from '../../../../base/catching.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Store } from '../../../store/store.ts';
import { isExpected } from '../../../store/store.ts';
import { disputeSchema, disputeTopic, tagOf } from './commands.ts';

/** Answers disputes from the local registry, until the returned function is called. */
export function reportLocations({ client, locate, onError }: Store): () => void {
  /** One answer at a time for each disputing node, so that none can flood the validators or crowd out the others. */
  const answering = new Set<NodeId>();
  return client.subscribe(disputeTopic, {
    onEvent(dispute) {
      if (!v.is(disputeSchema, dispute) || answering.has(dispute.by)) return;
      const locations = dispute.homes.flatMap(([agent, recorded]) => {
        const node = locate(agent)?.node;
        return node === undefined || tagOf(node) === recorded ? [] : [[agent, tagOf(node)]];
      });
      if (locations.length === 0) return;
      answering.add(dispute.by);
      client
        .submit({ kind: 'barrier.witness', at: dispute.at, time: dispute.time, homes: locations })
        .catch(reportUnless(onError, 'reporting where the participants of a barrier live', isExpected))
        .finally(() => answering.delete(dispute.by));
    },
    onGap: () => undefined, // A node repeats its dispute until it is settled.
  });
}
