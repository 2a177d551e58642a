/** The heap of one process that stores and executes a backlog of runs: as the backlog has grown, and after a kill. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nextMessage } from '../../test/next-message.ts';
import { labelOf } from '../harness.ts';

async function heapMBAfterAdding(runs: number, dataDir: string): Promise<number> {
  const node = fork(join(import.meta.dirname, 'heap-node.ts'), [dataDir, String(runs)], { execArgv: ['--expose-gc'] });
  try {
    return await nextMessage<number>(node);
  } finally {
    if (node.kill('SIGKILL')) await once(node, 'exit');
  }
}

export async function measureHeap(): Promise<Record<string, number>> {
  const figures: Record<string, number> = {};
  for (const runs of [10_000, 100_000]) {
    const dataDir = mkdtempSync(join(tmpdir(), 'quorate-heap-'));
    try {
      figures[`heapMBAt${labelOf(runs)}`] = await heapMBAfterAdding(runs, dataDir);
      figures[`restartHeapMBAt${labelOf(runs)}`] = await heapMBAfterAdding(0, dataDir);
    } finally {
      rmSync(dataDir, { recursive: true });
    }
  }
  return figures;
}
