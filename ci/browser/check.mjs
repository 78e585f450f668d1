// Opens pages from disk in Chromium, uses them as a reader would, and says what is wrong with them.
//
//     node check.mjs CHROMIUM PAGE…
//
// Prints a line for each fault and exits with 1 if there is one.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";
import puppeteer from "puppeteer-core";

const axe = createRequire(import.meta.url).resolve("axe-core/axe.min.js");
const [chromium, ...paths] = process.argv.slice(2);
// The limit only ends a browser that hangs. On a busy machine, one page can take more than the default of 30 s.
const patienceMs = 300_000;
const faults = [];
const fault = (text) => faults.push(text);

// Everything that is drawn lies within its picture, marks within the axes, and what stands in a table within its card.
const outside = () => {
  const beyond = [];
  for (const card of document.querySelectorAll(".answer")) {
    const { right } = card.getBoundingClientRect();
    for (const cell of card.querySelectorAll("th, td")) {
      const text = document.createRange();
      text.selectNodeContents(cell);
      if (text.getBoundingClientRect().right > right) beyond.push(`${cell.textContent.trim()}: beyond its card`);
    }
  }
  for (const chart of document.querySelectorAll("svg.chart")) {
    if (!chart.getClientRects().length) continue;
    const axis = chart.querySelector(".axis");
    const frame = (axis || chart).getBoundingClientRect();
    const marks = [...chart.querySelectorAll(".m, .ln, .bar, .whisker, .place")];
    if (!marks.length) beyond.push(`${chart.getAttribute("aria-label")}: no marks`);
    for (const mark of marks) {
      if (!mark.getClientRects().length) continue;
      // A mark's own half lies beyond the place that it stands on.
      const room = mark.matches(".m, .place") ? 12 : 3;
      const box = mark.getBoundingClientRect();
      if (box.left < frame.left - room || box.right > frame.right + room
        || box.top < frame.top - room || box.bottom > frame.bottom + room) {
        beyond.push(`${chart.getAttribute("aria-label")}: ${mark.getAttribute("class")} beyond the axes`);
      }
    }
  }
  return beyond;
};

// No table of a report is cut off by its box.
const clipped = () => [...document.querySelectorAll("body:has(#filter) .scroll")]
  .filter((box) => box.checkVisibility() && box.scrollWidth > box.clientWidth + 1)
  .map((box) => `${box.getAttribute("aria-label")}: cut off by its box`);

// The answer is the first table, and the first screen shows it down to its fourth row, or its first if rows are blocks.
const lateAnswer = () => {
  const table = document.querySelector("table");
  // The page of a finding begins with its story instead.
  if (document.querySelector(".diagram.story")) return [];
  if (!table?.closest("main > :is(#summary, #differences):first-child")) return ["the first table is not the summary"];
  const { bottom } = [...table.tBodies[0].rows].slice(0, table.closest(".stacked") ? 1 : 4).at(-1).getBoundingClientRect();
  return table.checkVisibility() && bottom <= innerHeight ? [] : ["the summary is not on the first screen"];
};

// A chart covers more of the screen than all the visible text of its card.
const smallCharts = () => [...document.querySelectorAll(".card svg.chart")].filter((chart) => chart.checkVisibility()).flatMap((chart) => {
  const area = ({ width, height }) => width * height;
  const texts = document.createTreeWalker(chart.closest(".card"), NodeFilter.SHOW_TEXT);
  let caption = 0;
  while (texts.nextNode()) {
    const parent = texts.currentNode.parentElement;
    if (parent.closest("svg") || !parent.checkVisibility()) continue;
    const range = document.createRange();
    range.selectNodeContents(texts.currentNode);
    for (const line of range.getClientRects()) caption += area(line);
  }
  const picture = area(chart.getBoundingClientRect());
  return picture > caption ? [] : [`${chart.getAttribute("aria-label")}: smaller than its caption, ${Math.round(picture)} against ${Math.round(caption)} square pixels`];
});

// A page that compares has its verdict as title and heading, and its kinds of cells differ in more than colour.
const unclearVerdicts = () => {
  if (!document.querySelector("#differences")) return [];
  const found = [];
  const kinds = { worse: /worse$/, better: /better$/, undecided: /(\?|^-|^not judged)$/, ok: /^(ok|equal)$/ };
  const cells = [...document.querySelectorAll("#differences td, #exact td:last-child, #measured td:last-child")];
  const looks = Object.entries(kinds).flatMap(([kind, words]) => {
    const cell = cells.find((one) => words.test(one.textContent));
    if (!cell) return [];
    const mark = cell.querySelector(".mark") ?? cell;
    const style = getComputedStyle(mark);
    const shape = [style.fontWeight, style.outlineStyle, getComputedStyle(mark, "::before").content].join();
    return [{ kind, shape, colour: [style.color, style.backgroundColor].join() }];
  });
  looks.forEach((one, index) => looks.slice(index + 1).forEach((other) => {
    for (const aspect of ["shape", "colour"]) {
      if (one[aspect] === other[aspect]) found.push(`${one.kind} and ${other.kind} have the same ${aspect}`);
    }
  }));
  const has = (kind) => looks.some((one) => one.kind === kind);
  const expected = has("worse") ? /^(Blocked|Passed with a warning|Unsafe|Failed|Worse|Mixed):/
    : has("undecided") ? /^(Blocked|Passed|Unsafe|Failed|Incomplete|Better|Undecided|No verdict)/
      : /^(Blocked|Passed|No verdict|Unsafe|Failed|Incomplete|Better|Different|No change)/;
  if (!expected.test(document.title)) found.push(`the title is not the verdict: ${document.title}`);
  if (document.querySelector("h1").textContent !== document.title) found.push("the heading is not the title");
  return found;
};

const seen = (page, selector) => page.$$eval(selector, (all) => all.filter((one) => one.getClientRects().length).length);

// All checks of a page share a tab, because each new one starts a process.
async function newTab(browser, path) {
  const page = await browser.newPage();
  page.setDefaultTimeout(patienceMs);
  page.on("console", (message) => {
    if (["error", "warn"].includes(message.type())) fault(`${path}: console: ${message.text()}`);
  });
  page.on("pageerror", (error) => fault(`${path}: error: ${error.message}`));
  page.on("request", (request) => {
    if (!/^(file|data|about):/.test(request.url())) fault(`${path}: asks the network for ${request.url()}`);
  });
  return page;
}

async function open(page, path, { theme = "light", width = 1280, scripts = true } = {}) {
  await page.setJavaScriptEnabled(scripts);
  await page.setViewport({ width, height: 900 });
  await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: theme }]);
  await page.goto(pathToFileURL(path).href);
}

async function accessible(page, what) {
  // The policy of a page may forbid every script element, but does not apply to what is evaluated.
  await page.evaluate(readFileSync(axe, "utf8"));
  if (!(await page.evaluate(() => typeof axe === "object"))) return fault(`${what}: axe-core did not load`);
  const { violations } = await page.evaluate(() => axe.run(document, { iframes: false }));
  for (const { id, help, nodes } of violations) {
    fault(`${what}: ${id}: ${help}: ${nodes.length} of them, ${nodes[0].html.slice(0, 160)}: ${nodes[0].failureSummary ?? ""}`);
  }
}

async function inEveryLook(page, path) {
  // Rules of accessibility take most of the time: once in each theme and at each width.
  const looks = [["light", 1200, true], ["dark", 1280, false], ["light", 390, false], ["dark", 390, true]];
  for (const [theme, width, ruled] of looks) {
    await open(page, path, { theme, width });
    for (const check of [outside, clipped, lateAnswer, smallCharts, unclearVerdicts]) {
      for (const line of await page.evaluate(check)) fault(`${path}, ${theme}, ${width}: ${line}`);
    }
    const wider = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    if (wider > 1) fault(`${path}, ${width}: ${wider} pixels wider than the window`);
    if (ruled) await accessible(page, `${path}, ${theme}, ${width}`);
  }
}

async function used(page, path) {
  await open(page, path);
  const box = await page.$("#filter input");
  const name = await box.evaluate((one) => one.value);
  const shown = `svg.chart [data-protocol="${CSS_escape(name)}"]`;
  const before = await seen(page, shown);
  await box.click();
  if (!before || (await seen(page, shown)) !== 0) fault(`${path}: the filter does not take ${name} away`);
  const link = page.url();
  if (!link.includes("off=")) fault(`${path}: the link does not keep the filter: ${link}`);
  const again = await newTab(page.browser(), path);
  await again.goto(link);
  if ((await seen(again, shown)) !== 0) fault(`${path}: the link does not bring the filter back`);
  await again.close();
  await page.click("#filter-all");
  if ((await seen(page, shown)) !== before) fault(`${path}: the filter does not bring ${name} back`);

  const select = await page.$(".card select");
  const id = await select.evaluate((one) => one.closest(".card").id);
  const caption = () => page.$eval(`#${id} figure:not([hidden]) .chart`, (one) => one.outerHTML);
  const first = await caption();
  await select.evaluate((one) => {
    one.selectedIndex = 1;
    one.dispatchEvent(new Event("change", { bubbles: true }));
  });
  if ((await caption()) === first) fault(`${path}: choosing shows the same chart`);
  if ((await seen(page, `#${id} figure`)) !== 1) fault(`${path}: a card shows more than one chart`);

  const chart = await page.$(`#${id} figure:not([hidden]) .chart`);
  await chart.evaluate((one) => one.focus());
  await page.keyboard.press("ArrowRight");
  const told = await page.$eval("#tip", (tip) => (tip.hidden ? "" : tip.textContent));
  if (!told) fault(`${path}: arrow keys tell no value`);
}

async function withoutScripts(page, path) {
  await open(page, path, { scripts: false });
  const count = (selector) => page.$$(selector).then((found) => found.length);
  const size = async (selector) => (await Promise.all((await page.$$(selector)).map((one) => one.boundingBox()))).filter((box) => box).length;
  const cards = await count(".card[aria-labelledby]");
  if ((await size("figure[data-first] .picture:first-of-type .chart")) !== cards) fault(`${path}: without scripts not every card has a chart`);
  if (!(await size("table"))) fault(`${path}: without scripts there are no tables`);
  if (await size("#filter")) fault(`${path}: without scripts there is a filter that does nothing`);
}

async function printed(page, path) {
  await open(page, path);
  const pdf = await page.pdf({ format: "A4" });
  if (pdf.length < 10_000) fault(`${path}: printing gives nothing`);
}

// The page of a finding: a click on a step of the story shows its row and its details.
async function followed(page, path) {
  await open(page, path, { scripts: false });
  const shown = async (selector) => (await Promise.all((await page.$$(selector)).map((one) => one.boundingBox()))).filter((box) => box);
  if ((await shown(".details")).length) fault(`${path}: details show before a click`);
  const [[frame], last] = [await shown(".from-end"), (await shown(".from-end .row.culprit")).at(-1)];
  if (last.y < frame.y || last.y > frame.y + frame.height) fault(`${path}: the diagram does not open at the violation`);
  const marked = async (diagram) => (await shown(`${diagram} .row.culprit`)).length;
  if ((await marked(".story")) !== (await marked(".from-end"))) fault(`${path}: the first diagram lacks a marked step`);
  await (await page.$$(".story a")).at(-1).click();
  const [row] = await shown(".row.culprit:target");
  if (!row || row.y < 0 || row.y > 900) fault(`${path}: a click on the last step does not show its row`);
  if ((await shown(".details")).length !== 1) fault(`${path}: a click does not show the details of one step`);
  for (const part of [".head", ".lane.leads", ".row.fault", ".marks.path .message"]) {
    if (!(await page.$(part))) fault(`${path}: the diagram has no ${part}`);
  }
}

function CSS_escape(text) {
  return text.replace(/["\\]/g, "\\$&");
}

// An emulated GPU, spare processes and the browser's own pages would only take time.
const unused = "SpareRendererForSitePerProcess,WebUIOmniboxPopup,WebUIOmniboxAimPopup,InitialWebUI";
const args = ["--no-sandbox", "--disable-gpu", "--disable-software-rasterizer", `--disable-features=${unused}`];
const browser = await puppeteer.launch({ executablePath: chromium, args, timeout: patienceMs, protocolTimeout: patienceMs });
try {
  for (const path of paths) {
    const page = await newTab(browser, path);
    await inEveryLook(page, path);
    const text = readFileSync(path, "utf8");
    if (text.includes('class="diagram story"')) {
      await followed(page, path);
    } else {
      // A baseline's page has no charts if nothing was timed.
      if (text.includes('<svg class="chart"') || !text.includes('id="differences"')) await used(page, path);
      await withoutScripts(page, path);
    }
    await printed(page, path);
  }
} finally {
  await browser.close();
}
faults.forEach((line) => console.log(line));
process.exit(faults.length ? 1 : 0);
