/** Streams the overview of the mesh that `quorate top` and the dashboard page show. */
import { operation } from '../operation.ts';
import { watchOverview } from '../overview/poller.ts';

export const top = operation({
  name: 'top',
  access: 'local',
  isReading: true,
  summary: 'show a live overview of the mesh',
  input: {},
  isEndless: true,
  run: (mesh, _, { facts, signal }) => watchOverview(mesh, facts, signal),
});
