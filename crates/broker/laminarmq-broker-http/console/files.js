// Has the broker read the files that users choose, with the code of `laminarmq produce`.

import { Problem, hasStatus, isTemporary, path, request, withQuery } from "./api.js";
import { sleep } from "./dom.js";
import { bytes } from "./format.js";

/** With the head of the file, such a part passes nginx, whose default limit is 1 MiB. */
const PART_BYTES = 512 << 10;
const PROXY_BYTES_MAX = 1 << 20;
const BODY_BYTES_MAX = 3 << 20;
const RETRY_PAUSES_MS = [250, 500, 1000, 2000];

/** @param {string} text */
export const textLines = (text) => text.split(/\r\n?|\n/).filter((line) => line.trim());

/**
 * A preview stores nothing, so it can be repeated while the node is busy.
 * @param {string} target
 * @param {ArrayBuffer} body
 * @param {AbortSignal} signal
 */
async function postPart(target, body, signal) {
  const post = () => request(target, { method: "POST", body, signal });
  for (const pause of RETRY_PAUSES_MS) {
    try {
      return await post();
    } catch (error) {
      if (!isTemporary(error)) throw error;
      await sleep(pause);
    }
  }
  return post();
}

/**
 * A compressed file, or a large record, needs a larger part.
 * @param {string} target
 * @param {File} file
 * @param {{head: number, position: number}} place
 * @param {AbortSignal} signal
 * @returns {Promise<FilePart>}
 */
async function readPart(target, file, { head, position }, signal) {
  let failure;
  for (const length of [PART_BYTES, PROXY_BYTES_MAX - head, BODY_BYTES_MAX - head]) {
    const end = position + Math.max(length, 0);
    const body = new Blob([file.slice(0, head), file.slice(position, end)]);
    try {
      return await postPart(target, await bytesOf(body), signal);
    } catch (error) {
      if (!hasStatus(error, 413)) throw error;
      failure = explainSize(/** @type {Error} */ (error), body.size);
      if (end >= file.size) break;
    }
  }
  throw failure;
}

/** @param {Blob} part */
const bytesOf = (part) =>
  part.arrayBuffer().catch(() => {
    throw new Error("The file has changed, or it cannot be read. Choose it again.");
  });

/**
 * The error of a proxy has only a status.
 * @param {Error} error
 * @param {number} size
 */
function explainSize(error, size) {
  if (!(error instanceof Problem) || error.status !== 413 || error.hasDetail) return error;
  return new Error(
    `A proxy has rejected a request of ${bytes(size)}. Decompress the file if it is compressed, ` +
      "raise the limit of the proxy (client_max_body_size in nginx), or use “laminarmq produce”.",
  );
}

/**
 * Reads all of a file, and stores nothing.
 * @param {string} topic
 * @param {File} file
 * @param {Query} options
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<FilePart>}
 */
export async function* readParts(topic, file, options, signal) {
  /** @type {FilePart["next"]} */
  let next = { cursor: "", head: 0, position: 0 };
  while (next) {
    const query = { ...options, name: file.name, size: file.size, cursor: next.cursor };
    const target = withQuery(path`topics/${topic}/preview`, query);
    const part = await readPart(target, file, next, signal);
    yield part;
    next = part.next;
  }
}
