// Starts the example. The server itself is host.ts.
import { startHosts } from './hosts.ts';

const { url } = await startHosts(Number(process.env['PORT'] ?? 8000));
console.log(`Open ${url}`);
