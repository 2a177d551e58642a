// The process of one agent. It also serves the pages.
import { createServer } from 'node:http';
import { createMesh } from 'quorate';
import { serveClients } from 'quorate/http';
import { planner, worker } from './agents.ts';

const options = process.env['EDITOR_MESH'];
if (options === undefined) throw new Error('EDITOR_MESH is not set. Run serve.ts, which starts two of these.');

const mesh = await createMesh({ mode: 'cluster', ...JSON.parse(options) });
const plan = await mesh.documents.open('plan', { durable: true });
serveClients(mesh, { server: createServer().listen(Number(process.argv[3]), '127.0.0.1') });

// For the demonstration: the page shows this copy beside its own.
const report = () => process.connected && process.send?.(plan.getText('body').toString());
plan.on('update', report);
report();
process.once('disconnect', () => mesh.stop().then(() => process.exit()));

await (process.argv[2] === 'planner' ? planner(plan) : worker(plan));
