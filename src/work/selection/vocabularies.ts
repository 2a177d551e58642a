/** The fields that terms can name. */

import { recordFields } from '../../crdt/registry/record-fields.ts';
import { states } from '../workflows/journal/commands.ts';
import type { Vocabulary } from './conditions.ts';

export const ofRuns: Vocabulary = {
  noun: 'a run',
  time: 'changedAt',
  fields: {
    id: 'text',
    workflow: 'text',
    agent: 'text',
    kind: 'text',
    action: 'text',
    state: states,
    open: 'boolean',
    owed: 'boolean',
    rerun: 'boolean',
    child: 'boolean',
    subject: 'text',
    error: 'text',
    release: 'text',
    origin: 'text',
    depth: 'number',
    home: 'text',
    startedAt: 'time',
    changedAt: 'time',
    endedAt: 'time',
  },
};

export const ofAgents: Vocabulary = {
  noun: 'an agent',
  time: 'savedAt',
  adviceFor: (name) => `a field of your own is custom.${name} or state.${name}`,
  fields: {
    ...Object.fromEntries(recordFields.map((field) => [field, 'data'])),
    id: 'text',
    kind: 'text',
    node: 'text',
    zone: 'text',
    version: 'text',
    capabilities: 'text',
    health: ['healthy', 'degraded', 'unhealthy'],
    key: 'text',
    /** A start of the id. */
    prefix: 'text',
    home: 'text',
    savedAt: 'time',
    state: 'data',
  },
};
