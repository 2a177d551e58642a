/** The procedures of docs/operations, step by step. The operator waits for readiness, and never touches a seat. */
import * as act from '../actions.ts';
import { untilReady } from '../calm.ts';
import type { Deployment, Ending, Host } from '../deployment.ts';

/** From the end of a process until its successor calls `createMesh`. */
export const restartMs = 2_000;

export async function deploy(d: Deployment, hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) {
    await act.restart(d, host, 'stop', restartMs);
    await untilReady(d, [host]);
  }
}

export async function scaleOut(d: Deployment, belongs: Host['belongs'], count: number): Promise<Host[]> {
  const added = Array.from({ length: count }, () => d.addHost(1, belongs));
  await act.startAll(d, added);
  await untilReady(d, added);
  return added;
}

/** Stops hosts together, for good. */
export async function scaleIn(d: Deployment, hosts: readonly Host[]): Promise<void> {
  await act.endAll(d, hosts, 'stop');
  for (const { machine } of hosts) machine.losePower();
  d.hosts = d.hosts.filter((host) => !hosts.includes(host));
}

export async function replaceDisk(d: Deployment, host: Host, how: Ending, downMs: number): Promise<void> {
  await act.loseDisk(d, [host], how);
  await d.sleep(downMs);
  d.start(host);
  await untilReady(d, [host]);
}
