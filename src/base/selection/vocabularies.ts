/** The fields that terms can name. */

import type { Sort, Vocabulary } from './conditions.ts';

const ofAll = { home: 'text', site: 'data', change: 'text' } as const;

/** These choose items, and are no values of them. */
export const onlyForTerms: readonly string[] = ['site', 'change', 'halted', 'prefix'];

export const ofRuns: Vocabulary = {
  sort: 'workflows',
  placedBy: ['id', 'agent'],
  noun: 'a run',
  time: 'changedAt',
  fields: {
    id: 'text',
    workflow: 'text',
    agent: 'text',
    kind: 'text',
    action: 'text',
    state: ['waiting', 'running', 'paused', 'stuck', 'undoing', 'done', 'failed', 'cancelled'],
    open: 'boolean',
    halted: 'boolean',
    owed: 'boolean',
    rerun: 'boolean',
    child: 'boolean',
    subject: 'text',
    error: 'text',
    release: 'text',
    origin: 'text',
    depth: 'number',
    input: 'data',
    approval: 'text',
    question: 'data',
    ...ofAll,
    askedAt: 'time',
    startedAt: 'time',
    changedAt: 'time',
    endedAt: 'time',
  },
};

/** The fields of an agent that the registry and its search know. */
export const ofRegistry: Pick<Vocabulary, 'noun' | 'fields'> = {
  noun: 'an agent',
  fields: {
    id: 'text',
    kind: 'text',
    node: 'text',
    zone: 'text',
    version: 'text',
    capabilities: 'text',
    health: ['healthy', 'degraded', 'unhealthy'],
    claimedAt: 'number',
    timeoutMs: 'number',
    strong: 'data',
    description: 'text',
    inputSchema: 'data',
    methods: 'data',
    capacity: 'data',
    preferences: 'data',
    custom: 'data',
  },
};

export const ofAgents: Vocabulary = {
  sort: 'agents',
  placedBy: ['id', 'prefix'],
  noun: 'an agent',
  time: 'savedAt',
  adviceFor: (name) => `a field of your own is custom.${name} or state.${name}`,
  fields: {
    ...ofRegistry.fields,
    key: 'text',
    /** A start of the id. */
    prefix: 'text',
    ...ofAll,
    savedAt: 'time',
    state: 'data',
  },
};

export const ofTasks: Vocabulary = {
  sort: 'tasks',
  placedBy: ['queue'],
  noun: 'a task',
  time: 'changedAt',
  adviceFor: (name) => `a field of its input is input.${name}`,
  fields: {
    id: 'text',
    queue: 'text',
    key: 'text',
    state: ['waiting', 'ready', 'running', 'asking', 'done', 'failed', 'cancelled'],
    open: 'boolean',
    group: 'text',
    subject: 'text',
    priority: 'number',
    failures: 'number',
    error: 'text',
    input: 'data',
    question: 'text',
    ...ofAll,
    askedAt: 'time',
    addedAt: 'time',
    changedAt: 'time',
  },
};

export const ofSchedules: Vocabulary = {
  sort: 'schedules',
  // A delayed message waits where it was sent, so its agent says nothing of the site.
  placedBy: [],
  noun: 'a schedule, an alarm or a delayed message',
  time: 'changedAt',
  fields: {
    id: 'text',
    type: ['schedule', 'alarm', 'message'],
    name: 'text',
    state: ['active', 'paused', 'stalled', 'ended'],
    agent: 'text',
    kind: 'text',
    action: 'text',
    workflow: 'text',
    queue: 'text',
    from: 'text',
    cron: 'text',
    everyMs: 'number',
    delayMs: 'number',
    input: 'data',
    ...ofAll,
    nextAt: 'time',
    changedAt: 'time',
  },
};

export const vocabularies: Readonly<Record<Sort, Vocabulary>> = {
  workflows: ofRuns,
  agents: ofAgents,
  tasks: ofTasks,
  schedules: ofSchedules,
};
