// One worker process. Run as many as you like: they share the queue.
import { serveDashboard } from 'quorate/http';
import { joinMesh, shutdownSignal } from '../shared/mesh.ts';
import { chooseModel } from './model.ts';
import { work } from './summaries.ts';

const mesh = await joinMesh();
console.log(`Dashboard: ${(await serveDashboard(mesh)).url}`);
const working = work(mesh, chooseModel(), shutdownSignal(mesh));
console.log(`Process ${process.pid} is waiting for tasks. Add one from another terminal in this folder:
  npx quorate tasks add summaries "The ferry is late. There is fog." --node my-app`);

await working;
await mesh.stop();
