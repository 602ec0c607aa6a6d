// Reads what is only drawn: the colours and marks of the ring, and the lines and bands of the charts.
// Shapes have no role, so they are found by their class. Their meaning is taken from their place and colour.

/** @import { Board } from "./board.js" */

/**
 * The nodes in whose colours a partition is drawn, sorted.
 * @param {Board} board
 * @param {number} partition
 * @param {number} partitions
 */
export async function colouredOwners(board, partition, partitions) {
  const names = Object.fromEntries(
    await board
      .node()
      .evaluateAll((buttons) =>
        buttons.map((button) => [
          getComputedStyle(button.querySelector(".swatch") ?? button).backgroundColor,
          button.textContent?.split(",")[0],
        ]),
      ),
  );
  const colours = await board.picture.evaluate(
    (picture, angle) => {
      const tracks = /** @type {SVGPathElement[]} */ ([...picture.querySelectorAll("path.track")]);
      const found = new Set();
      for (let radius = picture.clientWidth / 2; radius > picture.clientWidth / 3; radius -= 2) {
        const point = new DOMPoint(radius * Math.sin(angle), -radius * Math.cos(angle));
        for (const track of tracks) if (track.isPointInStroke(point)) found.add(getComputedStyle(track).stroke);
      }
      return [...found];
    },
    (2 * Math.PI * (partition + 0.5)) / partitions,
  );
  return colours.map((colour) => names[colour]).sort();
}

/**
 * The partitions at which the ring has a mark of this kind, in ascending order.
 * @param {Board} board
 * @param {"differing" | "moving"} kind
 * @param {number} partitions
 */
export async function markedPartitions(board, kind, partitions) {
  const marked = (await strokes(board, kind)).map((point) => partitionAt(point, partitions));
  return [...new Set(marked)].sort((a, b) => a - b);
}

/**
 * The partitions at which the ring has the pin of a key.
 * @param {Board} board
 * @param {number} partitions
 */
export async function pinnedPartitions(board, partitions) {
  const boxes = await board.picture
    .locator(".pin svg")
    .evaluateAll((all) => all.map((icon) => ["x", "y", "width"].map((name) => Number(icon.getAttribute(name)))));
  return boxes.map(([x, y, size]) => partitionAt([x + size / 2, y + size / 2], partitions));
}

/**
 * Where each line of this kind begins, seen from the middle of the ring.
 * @param {Board} board
 * @param {string} kind
 */
export async function strokes(board, kind) {
  const paths = await board.picture.locator(`path.${kind}`).evaluateAll((all) => all.map((it) => it.getAttribute("d")));
  return [...paths.join().matchAll(/M(-?[\d.]+) (-?[\d.]+)/g)].map(([, x, y]) => [Number(x), Number(y)]);
}

/**
 * Whether a line of a chart leaves zero anywhere.
 * @param {Board} board
 * @param {string} title
 * @param {"main" | "failed" | "tail"} series
 */
export async function rises(board, title, series) {
  const lines = board.chart(title).locator(`.${series} .line`);
  return lines.evaluateAll((all) => all.some((line) => /** @type {SVGPathElement} */ (line).getBBox().height > 0));
}

/**
 * The words of the faults that a chart has as bands.
 * @param {Board} board
 * @param {string} title
 */
export function bands(board, title) {
  return board.chart(title).locator(".band").allTextContents();
}

/**
 * Partition 0 begins at the top, and the others follow clockwise.
 * @param {number[]} point
 * @param {number} partitions
 */
function partitionAt([x, y], partitions) {
  return Math.floor(((Math.atan2(x, -y) / (2 * Math.PI) + 1) % 1) * partitions);
}
