/** The conformance suite of messaging, on one process and between two nodes. */
import { describe, test } from 'vitest';
import { splitMetadata } from '../../src/protocols/registry/method-metadata.ts';
import { MemoryCluster } from '../protocols/messaging/harness.ts';
import { messagingConformance } from './suites/messaging.ts';
import type { MessagingSubject } from './suites/messaging-subject.ts';

async function subject(local: boolean): Promise<MessagingSubject> {
  const cluster = new MemoryCluster();
  const caller = cluster.node('caller', { local });
  const callee = local ? caller : cluster.node('callee');
  return {
    messaging: caller.messaging,
    callerNode: caller.self,
    register: async (id, handler, { concurrency, mailboxSize, ...metadata } = {}) => {
      const { capabilities = [], timeoutMs } = metadata;
      const unregister = callee.register(id, handler, { capabilities, timeoutMs });
      callee.schemas.set(id, splitMetadata({ ...metadata }, handler, new Map()).schemas);
      callee.messaging.setAgentLimits(id, {
        ...(concurrency === undefined ? {} : { concurrency }),
        ...(mailboxSize === undefined ? {} : { mailboxSize }),
      });
      return async () => unregister();
    },
    stop: async () => cluster.stop(),
  };
}

describe('LocalMessaging', () => messagingConformance({ test, create: () => subject(true) }));
describe('ClusterMessaging between two nodes', () => messagingConformance({ test, create: () => subject(false) }));
