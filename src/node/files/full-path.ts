export { resolve as fullPath } from 'node:path';
