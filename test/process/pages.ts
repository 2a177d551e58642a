/** Pages in headless Chromium that use the library as it is published for browsers. Also for benchmarks, so nothing of Vitest is here. */
import { once } from 'node:events';
import { accessSync, constants, cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, extname, join, normalize } from 'node:path';
import { type Browser, type BrowserContext, chromium, type Page } from 'playwright-core';
import { buildForBrowsers, bundleApplication } from '../../scripts/build.ts';
import type * as Quorate from '../../src/index.ts';

declare global {
  // In a page: the library, and the node of the page.
  var quorate: typeof Quorate;
  var mesh: Quorate.Mesh;
}

/** Path of the browser; undefined where there is none. */
export const chromiumProgram = (process.env['PATH'] ?? '')
  .split(delimiter)
  .flatMap((folder) => ['chromium', 'chromium-browser', 'google-chrome'].map((name) => join(folder, name)))
  .find((file) => {
    try {
      accessSync(file, constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });

/** Otherwise it asks hosts of its makers for this and that. */
const quiet = [
  ...['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking'],
  ...['--disable-component-update', '--disable-sync'],
];
/** Chromium heeds only the last such list, so this one repeats what matters here of Playwright's. */
const unwantedFeatures = [
  ...['DestroyProfileOnBrowserClose', 'HttpsUpgrades', 'HttpsFirstBalancedModeAutoEnable', 'PaintHolding'],
  ...[
    'MediaRouter',
    'LensOverlay',
    'OptimizationHints',
    'NetworkTimeServiceQuerying',
    'AimEnabled',
    'PreconnectToSearch',
  ],
  // The menus of the address bar are pages, which take a second of processor time to load in each window.
  ...['WebUIOmniboxPopup', 'WebUIOmniboxAimPopup'],
];
export const startBrowser = (program = chromiumProgram as string): Promise<Browser> =>
  chromium.launch({
    executablePath: program,
    args: [...quiet, `--disable-features=${unwantedFeatures.join()}`],
  });

const html = `<!doctype html>
<link rel="icon" href="data:,">
<script type="importmap">{ "imports": { "quorate": "/index.js", "yjs": "/yjs.js" } }</script>
<script type="module">import * as quorate from 'quorate'; globalThis.quorate = quorate;</script>`;
const types: Readonly<Record<string, string>> = { '.js': 'text/javascript', '.css': 'text/css', '.html': 'text/html' };

export class Pages implements AsyncDisposable {
  /** Of all that the library has for browsers, compressed. */
  readonly bytes: number;
  /** What went wrong in pages. */
  readonly errors: string[] = [];
  readonly #folder: string;
  readonly #server: Server;
  readonly #browser: Browser;

  private constructor(folder: string, bytes: number, server: Server, browser: Browser) {
    this.#folder = folder;
    this.bytes = bytes;
    this.#server = server;
    this.#browser = browser;
  }

  static async open(): Promise<Pages> {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-pages-'));
    const bytes = await buildForBrowsers(folder);
    const server = createServer(({ url = '/' }, response) => {
      const file = normalize(join(folder, url.replace(/\?.*/, '')));
      const type = types[extname(file)];
      response.setHeader('content-type', `${type ?? 'text/html'}; charset=utf-8`);
      response.end(type === undefined ? html : readFileSync(file));
    });
    await once(server.listen(0), 'listening');
    const browser = await startBrowser();
    return new Pages(folder, bytes, server, browser);
  }

  /** A browser of its own, with nothing kept. */
  browser(): Promise<BrowserContext> {
    return this.#browser.newContext();
  }

  /** A page with the library in `quorate`. `host` is how it was reached. */
  async page(browser?: BrowserContext, host = '127.0.0.1'): Promise<Page> {
    const page = await (browser ?? (await this.browser())).newPage();
    page.on('pageerror', (error) => this.errors.push(String(error.stack)));
    await page.goto(`http://${host}:${(this.#server.address() as AddressInfo).port}/`);
    await page.waitForFunction(() => globalThis.quorate !== undefined);
    return page;
  }

  /** The page in examples/browser, which joins by that address. */
  async example(node: string): Promise<Page> {
    const outdir = join(this.#folder, 'example');
    cpSync(join(import.meta.dirname, '../../examples/browser'), outdir, { recursive: true });
    await bundleApplication(join(outdir, 'page.ts'), outdir);
    const page = await this.page();
    await page.goto(`${page.url()}example/index.html?node=${encodeURIComponent(node)}`);
    return page;
  }

  /** A page that has the exports of a file of src/browser in `part`. */
  async part(file: string): Promise<Page> {
    await buildForBrowsers(join(this.#folder, 'part'), { index: join('src/browser', file) });
    const page = await this.page();
    await page.evaluate(`import('/part/index.js').then((part) => void Object.assign(globalThis, { part }))`);
    return page;
  }

  /** Closes all pages. Their nodes would otherwise keep dialling. */
  async closeAll(): Promise<void> {
    await Promise.all(this.#browser.contexts().map((context) => context.close()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#browser.close();
    this.#server.close();
    rmSync(this.#folder, { recursive: true });
  }
}
