"use strict";
(() => {
  const data = JSON.parse(document.getElementById("data").textContent);
  const find = (selector) => document.querySelector(`#timeline ${selector}`);
  const [scroller, plot, axis] = [".scroller", ".plot", ".axis .track"].map(find);
  const [chart, cursor, panel, details] = [".chart", ".cursor", ".panel", ".details"].map(find);

  // Zooming. `visible` is the displayed time range, in seconds.
  const MAX_ZOOM = Math.max(1, data.end * 2);
  let zoom = 1;
  let visible = [0, data.end];
  // The width of the axis in pixels at zoom 1, excluding the row names.
  const width = () => scroller.clientWidth - (axis.getBoundingClientRect().left - plot.getBoundingClientRect().left);

  function show(from, to) {
    zoom = Math.min(MAX_ZOOM, Math.max(1, data.end / Math.max(to - from, 1e-3)));
    plot.style.setProperty("--zoom", zoom);
    scroller.scrollLeft = (from / data.end) * width() * zoom;
    update();
  }
  function zoomBy(factor, at = (visible[0] + visible[1]) / 2) {
    show(at - (at - visible[0]) / factor, at + (visible[1] - at) / factor);
  }
  function update() {
    const from = (scroller.scrollLeft / (width() * zoom)) * data.end;
    visible = [from, from + data.end / zoom];
    drawAxis(...visible);
  }
  function drawAxis(from, to) {
    const STEPS = [0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200];
    const pixels = (width() * zoom) / data.end; // per second
    const step = STEPS.find((step) => step * pixels >= 80) ?? 14400;
    const ticks = [];
    for (let n = Math.ceil(from / step - 1e-3); n * step <= Math.min(to + step, data.end); n++) {
      const tick = document.createElement("span");
      tick.style.left = `${(100 * n * step) / data.end}%`;
      // At the right edge, draw the label to the left of its tick.
      if ((data.end - n * step) * pixels < 40) tick.className = "last";
      tick.textContent = step < 1 ? (n * step).toFixed(1) : String(n * step);
      ticks.push(tick);
    }
    axis.replaceChildren(...ticks);
  }

  scroller.addEventListener("scroll", () => requestAnimationFrame(update), { passive: true });
  // Keep the visible range when the window is resized or the device is rotated.
  addEventListener("resize", () => show(...visible));
  scroller.addEventListener(
    "wheel",
    (event) => {
      if (!event.ctrlKey) return;
      event.preventDefault();
      zoomBy(Math.exp(-event.deltaY / 200), timeAt(event));
    },
    { passive: false },
  );
  find(".tools").hidden = false;
  find(".tools").addEventListener("click", ({ target }) => {
    if (target.dataset.zoom === "in") zoomBy(2);
    else if (target.dataset.zoom === "out") zoomBy(0.5);
    else if (target.dataset.zoom) show(Number(target.dataset.from), Number(target.dataset.to));
  });

  // The latency chart, on a logarithmic scale. A failed request is a vertical line with a
  // horizontal arm for its duration.
  const requests = data.requests.map(([sent, latency, error]) => ({ sent, latency, error }));
  requests.sort((one, other) => one.sent - other.sent);
  const top = Math.ceil(Math.log10(requests.reduce((slowest, { latency }) => Math.max(slowest, latency), 1000)));
  const height = (ms) => (100 * (1 - Math.log10(Math.max(1, ms)) / top)).toFixed(1);
  let [good, bad, pen] = ["", "", "M"];
  for (const { sent, latency, error } of requests) {
    if (error) bad += `M${sent} 100V${height(Math.max(10, latency))}H${sent + latency / 1000}`;
    else good += `${pen}${sent} ${height(latency)}`;
    pen = error ? "M" : "L";
  }
  chart.querySelector("svg").setAttribute("viewBox", `0 0 ${data.end} 100`);
  chart.querySelector(".good").setAttribute("d", good);
  chart.querySelector(".bad").setAttribute("d", bad);
  for (let power = 1; power <= top; power++) {
    const level = document.createElement("span");
    level.className = "level";
    level.style.top = `${height(10 ** power)}%`;
    level.append(document.createElement("span"));
    level.firstChild.textContent = power < 3 ? `${10 ** power} ms` : `${10 ** (power - 3)} s`;
    chart.prepend(level);
  }

  // The panel below the timeline describes the hovered or focused element.
  function describe(text, at, machine) {
    details.replaceChildren(text);
    const journal = machine && document.querySelector(`[data-journal="${CSS.escape(machine)}"]`);
    if (journal) {
      const time = new Date(data.start + at * 1000).toISOString().replaceAll("-", "%2D");
      const link = document.createElement("a");
      link.href = `${journal.getAttribute("href").split("#")[0]}#:~:text=${time.slice(0, -5)}&text=${time.slice(0, -8)}`;
      link.textContent = `Journal of ${machine}`;
      details.append(" ", link);
    }
    panel.hidden = cursor.hidden = false;
    cursor.style.left = `${(100 * at) / data.end}%`;
  }
  function titleOf(bar) {
    // Remove the browser's tooltip, which would duplicate the panel.
    if (bar.title) bar.setAttribute("aria-label", bar.title);
    bar.removeAttribute("title");
    return bar.getAttribute("aria-label");
  }
  function describeBar(bar) {
    describe(titleOf(bar), Number(bar.dataset.from), bar.closest(".lane")?.dataset.machine);
  }
  function describeRequest(at, bar) {
    const request = requests.findLast(({ sent }) => sent <= at) ?? requests[0];
    if (!request) return;
    const { sent, latency, error } = request;
    const clock = new Date(data.start + sent * 1000).toISOString().slice(11, 23);
    const result = error ? `failed after ${latency} ms: ${error}` : `answered after ${latency} ms`;
    const text = `Request at ${sent.toFixed(3)} s (${clock} UTC) ${result}`;
    describe(bar ? `${text}. ${titleOf(bar)}` : text, sent);
  }
  function timeAt(event) {
    const box = axis.getBoundingClientRect();
    return ((event.clientX - box.left) / box.width) * data.end;
  }
  function point(event) {
    const bar = event.target.closest(".bar");
    if (chart.contains(event.target)) describeRequest(timeAt(event), bar);
    else if (bar) describeBar(bar);
  }
  scroller.addEventListener("pointermove", point);
  scroller.addEventListener("click", point);
  function close() {
    if (panel.contains(document.activeElement)) scroller.focus({ preventScroll: true });
    panel.hidden = cursor.hidden = true;
  }
  find(".close").addEventListener("click", close);

  // Keyboard: Tab moves from row to row, arrow keys move between the bars.
  const rows = [...plot.querySelectorAll(".track")].filter((row) => row !== chart && row.querySelector(".bar"));
  for (const row of rows) row.firstElementChild.tabIndex = 0;
  function focus(bar, block) {
    bar.scrollIntoView({ block, inline: "nearest" });
    bar.focus({ preventScroll: true });
  }
  scroller.addEventListener("focusin", ({ target }) => {
    if (!target.matches(".bar")) return;
    describeBar(target);
    // The panel must not cover the bar.
    const covered = target.getBoundingClientRect().bottom + 8 - panel.getBoundingClientRect().top;
    if (covered > 0) scrollBy(0, covered);
  });
  scroller.addEventListener("keydown", (event) => {
    if (event.key === "Escape") close();
    const bar = event.target.closest(".bar");
    if (!bar) return;
    const row = rows.indexOf(bar.parentNode);
    const inRow = (row) => {
      const bars = [...(row?.children ?? [])];
      return bars.findLast((other) => Number(other.dataset.from) <= Number(bar.dataset.from)) ?? bars[0];
    };
    const next = {
      ArrowLeft: bar.previousElementSibling,
      ArrowRight: bar.nextElementSibling,
      ArrowUp: inRow(rows[row - 1]),
      ArrowDown: inRow(rows[row + 1]),
    }[event.key];
    if (!next) return;
    event.preventDefault();
    focus(next, "nearest");
  });

  // Clicking a timestamp scrolls the timeline to it and focuses the nearest bar.
  const bars = rows.flatMap((row) => [...row.children]);
  const distance = (at, { dataset }) => Math.min(Math.abs(dataset.from - at), Math.abs(dataset.to - at) + 1e-3);
  document.addEventListener("click", (event) => {
    const link = event.target.closest("a.at");
    if (!link) return;
    event.preventDefault();
    location.hash = "timeline"; // so that the back button returns to the link
    const at = Number(link.dataset.at);
    const margin = Math.min(visible[1] - visible[0], 60) / 2;
    show(at - margin, at + margin);
    if (!bars.length) return;
    const bar = bars.reduce((best, other) => (distance(at, other) < distance(at, best) ? other : best));
    focus(bar, "center");
    details.prepend(`Closest to ${link.textContent}: `);
    cursor.style.left = `${(100 * at) / data.end}%`;
  });

  addEventListener("beforeprint", () => {
    show(0, data.end);
    close();
  });

  update();
})();
