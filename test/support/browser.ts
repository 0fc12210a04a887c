import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type Browser, chromium, type Page } from 'playwright-core';

/**
 * Turns off the browser's background services. They would contact their own hosts, and the tests check that
 * no requests are made.
 */
const QUIET = [
  ...['--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run'],
  ...['--disable-background-networking', '--disable-component-update', '--disable-sync'],
];

interface Found {
  readonly background: string;
  /** Whether the page is wider than the window, so that a reader would have to scroll sideways. */
  readonly overflows: boolean;
  /** The number of figures that are collapsed or have no accessible label. */
  readonly brokenFigures: number;
  readonly figures: number;
  /** The elements that are wider than their box, so that only part of a table or a name is visible. */
  readonly cut: readonly string[];
}

export interface Seen extends Found {
  /** The URLs that the page requested, other than its own. */
  readonly requests: readonly string[];
  readonly complaints: readonly string[];
  readonly screenshotBytes: number;
}

/**
 * This code runs in the browser. It is a string because the browser's types are not available in this
 * project.
 */
const MEASURE = `(() => {
  const figures = [...document.querySelectorAll('[role=img]')];
  const isBroken = (figure) => figure.getBoundingClientRect().height < 20 || !figure.getAttribute('aria-label');
  return {
    background: getComputedStyle(document.body).backgroundColor,
    overflows: document.documentElement.scrollWidth > window.innerWidth,
    brokenFigures: figures.filter(isBroken).length,
    figures: figures.length,
    cut: [...document.querySelectorAll('.wide:has(table), h1, h2, p, li, dd, td, th')]
      .filter((one) => one.scrollWidth > one.clientWidth + 1)
      .map((one) => one.textContent.slice(0, 40)),
  };
})()`;

interface Photograph {
  readonly png: Buffer;
  readonly text: string;
}

const MARGIN = 28;

/** Shows pages in a real browser. */
export class Reader {
  readonly #browser: Browser;
  readonly #dir: string;

  private constructor(browser: Browser, dir: string) {
    this.#browser = browser;
    this.#dir = dir;
  }

  static async open(executablePath: string): Promise<Reader> {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-reader-'));
    return new Reader(await chromium.launch({ executablePath, args: QUIET }), dir);
  }

  async observe(html: string, view: { width: number; colorScheme: 'light' | 'dark' }): Promise<Seen> {
    const file = join(this.#dir, 'page.html');
    await writeFile(file, html);
    const { width, colorScheme } = view;
    const page = await this.#browser.newPage({ viewport: { width, height: 800 }, colorScheme });
    try {
      return await this.#see(page, pathToFileURL(file).href);
    } finally {
      await page.close();
    }
  }

  /** Returns a PNG of the page down to the first element that matches `last`, and the text of the whole page. */
  async photograph(html: string, { width, last }: { width: number; last: string }): Promise<Photograph> {
    const page = await this.#browser.newPage({ viewport: { width, height: 200 }, colorScheme: 'light' });
    try {
      await page.setContent(html);
      const box = await page.locator(last).first().boundingBox();
      if (box === null) throw new Error(`${last} is not visible`);
      const clip = { x: 0, y: 0, width, height: box.y + box.height + MARGIN };
      const png = await page.screenshot({ fullPage: true, clip });
      return { png, text: await page.evaluate<string>('document.body.innerText') };
    } finally {
      await page.close();
    }
  }

  /** Prints the page to a PDF in A4 format. */
  async print(html: string): Promise<Buffer> {
    const page = await this.#browser.newPage();
    try {
      await page.setContent(html);
      return await page.pdf({ format: 'A4' });
    } finally {
      await page.close();
    }
  }

  async close(): Promise<void> {
    await this.#browser.close();
    await rm(this.#dir, { recursive: true, force: true });
  }

  async #see(page: Page, url: string): Promise<Seen> {
    const requests: string[] = [];
    const complaints: string[] = [];
    page.on('request', (request) => requests.push(request.url()));
    page.on('console', (message) => complaints.push(message.text()));
    page.on('pageerror', (error) => complaints.push(error.message));
    await page.goto(url);
    const found = await page.evaluate<Found>(MEASURE);
    const screenshotBytes = (await page.screenshot({ fullPage: true })).length;
    return { requests: requests.filter((one) => one !== url), complaints, ...found, screenshotBytes };
  }
}
