/** `node site.ts NAME` is a site's process. It needs the file `NAME.link`, which the office has written. */
import { readFileSync } from 'node:fs';
import { createMesh } from 'quorate';
import { modelAt, standIn } from './model.ts';
import { hostWriter } from './writer.ts';

const name = process.argv[2] ?? 'north';
const url = process.env['MODEL_URL'];

const mesh = await createMesh({ link: readFileSync(`${name}.link`, 'utf8'), dataDir: name });
hostWriter(mesh, url ? modelAt(url) : standIn);
process.on('SIGTERM', () => void mesh.stop());
console.log(`The site ${name} is up.`);
