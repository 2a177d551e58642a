import { expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { Log, type LogOptions } from '../../../src/base/reporting/log.ts';
import { ManualClock } from '../../manual-clock.ts';

function logOf(options: Partial<LogOptions> = {}) {
  const said: unknown[] = [];
  const at = (level: string) => (message: string, data?: object) => void said.push([level, message, data]);
  const logger = { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
  const clock = new ManualClock();
  const log = new Log({ logger, clock, levels: 'debug', nameOf: () => 'ada-1', ...options });
  return { log, clock, said };
}

it('says which part speaks, and leaves out what is below its level', () => {
  const { log, said } = logOf({ levels: { membership: 'debug', rest: 'error' } });
  log.of('membership').debug('joining');
  log.of('replication').warn('behind');
  log.errorsOf('replication')('no disk', 'writing');
  expect(said).toEqual([
    ['debug', 'joining', { part: 'membership' }],
    ['error', 'writing: no disk', { part: 'replication', stack: undefined }],
  ]);
});

it('counts what is said again and again, and tells how often that was once a minute', () => {
  const { log, clock, said } = logOf();
  const logger = log.of('node');
  for (let time = 0; time < 5; time++) logger.warn('refused', { reason: 'size' });
  logger.warn('refused', { reason: 'shape' });
  const [size, shape] = [
    { part: 'node', reason: 'size' },
    { part: 'node', reason: 'shape' },
  ];
  expect(said.splice(0)).toEqual([
    ['warn', 'refused', size],
    ['warn', 'refused', shape],
  ]);
  clock.turn(60_000);
  expect(said.splice(0)).toEqual([['warn', 'refused', { ...size, repeated: 4 }]]);
  logger.warn('refused', { reason: 'size' });
  logger.warn('refused', { reason: 'shape' });
  expect(said.splice(0)).toEqual([['warn', 'refused', shape]]);
  log.stop();
  expect(said).toEqual([['warn', 'refused', { ...size, repeated: 1 }]]);
});

it('names nodes as people know them', () => {
  const { log, said } = logOf();
  const { id } = createIdentity();
  const error = new Error('x');
  log.of('node').info('changed', { nodes: [id], by: { peer: id }, error, text: 'plain' });
  const name = `ada-1 (…${id.slice(-8)})`;
  expect(said).toEqual([
    ['info', 'changed', { part: 'node', nodes: [name], by: { peer: name }, error, text: 'plain' }],
  ]);
});

it('remembers a bounded number of messages', () => {
  const { log, said } = logOf();
  for (let time = 0; time < 1_000; time++) log.of('node').info(`message ${time}`);
  log.of('node').info('message 0');
  expect(said).toHaveLength(1_001);
});

it('tells the causes of an error that its message does not quote', () => {
  const { log, said } = logOf();
  const cause = new TypeError('fetch failed', { cause: Object.assign(new Error('expired'), { apiKey: 'k' }) });
  log.errorsOf('messaging')(new Error('It failed: fetch failed', { cause }), 'agent a');
  const told = { cause: { name: 'TypeError', cause: { fields: { apiKey: '…' } } } };
  expect(said).toMatchObject([['error', 'agent a: It failed: fetch failed, caused by Error: expired', told]]);
});
