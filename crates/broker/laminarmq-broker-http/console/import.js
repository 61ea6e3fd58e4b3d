// Appends the records of a file, after a preview of all of it.

import { isTemporary } from "./api.js";
import {
  button,
  h,
  hint,
  messageOf,
  notify,
  pair,
  problem,
  sleep,
  stack,
  update,
  warning,
} from "./dom.js";
import { readParts } from "./files.js";
import { plural } from "./format.js";
import { TYPING_PAUSE_MS, ask, checkbox, choice, controlOf, field } from "./forms.js";
import { KINDS, checkRecords, forDialog, previewOf } from "./preview.js";
import { Upload, prepare } from "./upload.js";

/**
 * Another file or other options start a new import, which would repeat the stored records.
 * @param {Upload} earlier
 */
function leftovers(earlier) {
  const skip = checkbox(`Skip the first ${plural(earlier.stored, "record")}`, "skip_stored", false);
  return [
    warning(`${earlier.outcome()} from the earlier attempt. A new import starts at the beginning.`),
    earlier.stored > 0 && skip,
  ];
}

/** The names of these fields are parameters of the API. */
function optionFields() {
  const detected = { placeholder: "detected" };
  const kinds = [["", "detected"], ...Object.entries(KINDS)];
  return [
    pair(
      choice("Content", "format", kinds),
      field("Key from the field", "key_field", { placeholder: "none", list: "import-columns" }),
    ),
    h(
      "details",
      {},
      h("summary", {}, "More options"),
      stack(
        pair(
          field("Encoding", "encoding", { placeholder: "UTF-8, or by the byte order mark" }),
          field("Lines to skip", "skip_lines", { type: "number", min: 0, ...detected }),
        ),
        pair(
          field("Separator", "csv_separator", detected),
          choice("Spaces", "csv_spaces", [["", "detected"], "keep", "trim"]),
        ),
        pair(
          field("Column names", "columns", { placeholder: "from the header" }),
          choice("Decimal mark", "csv_decimal", [["", "detected"], "point", "comma"]),
        ),
      ),
    ),
  ];
}

/**
 * @param {Element} fields
 * @returns {Values}
 */
function optionsIn(fields) {
  const controls = /** @type {NodeListOf<HTMLInputElement>} */ (fields.querySelectorAll("[name]"));
  const options = Object.fromEntries([...controls].map(({ name, value }) => [name, value.trim()]));
  return { ...options, csv_separator: options.csv_separator.replace(/^(\\t|tab)$/, "\t") };
}

/**
 * Unfolds the options if the message advises one of them.
 * @param {Element} options
 * @param {string} message
 */
function revealAdvised(options, message) {
  for (const label of options.querySelectorAll("details label")) {
    if (message.includes(`“${label.firstChild?.textContent}”`)) {
      label.closest("details")?.setAttribute("open", "");
    }
  }
}

/**
 * @param {AsyncIterable<FilePart>} parts at least one
 * @param {(content: FileContent) => void} show
 */
async function collect(parts, show) {
  /** @type {FileContent | undefined} */
  let content;
  for await (const part of parts) {
    checkRecords(part);
    if (content) {
      for (const record of part.records) content.records.push(record);
      content.warnings = { ...part.warnings, ...content.warnings };
    }
    content ??= part;
    show(content);
  }
  return /** @type {FileContent} */ (content);
}

/**
 * @param {string} topic
 * @param {() => unknown} onWritten
 */
export function importFile(topic, onWritten) {
  const input = field("File", "file", { type: "file", required: true });
  const options = stack(optionFields());
  const columns = h("datalist", { id: "import-columns" });
  const preview = h("div", { class: "stack", "aria-live": "polite" });
  const usual = hint("Records get the present time, and the schema of the topic if it has one.");
  const state = stack(usual);
  const fields = h("div", { class: "stack", input: read }, input, options, columns);
  let reading = new AbortController();
  /**
   * That of the present input, once all of its records are checked.
   * @type {Upload | null}
   */
  let upload = null;
  let isStarted = false;
  /** @type {Upload | null} */
  let earlier = null;
  let running = new AbortController();

  function abandonUpload() {
    running.abort();
    running = new AbortController();
    if (upload && (upload.stored > 0 || upload.isUncertain)) earlier = upload;
    if (isStarted) update(state, usual, earlier && leftovers(earlier));
    upload = null;
    isStarted = false;
    dialog.form.querySelector(":scope > .problem")?.replaceChildren();
    dialog.submit.disabled = true;
  }

  /**
   * @param {File} file
   * @param {AbortSignal} signal
   */
  async function check(file, signal) {
    const { csv_decimal: decimal, ...given } = optionsIn(options);
    const content = await collect(readParts(topic, file, given, signal), (found) => {
      signal.throwIfAborted();
      update(preview, previewOf(found, false));
      update(
        columns,
        found.csv?.columns.map((value) => h("option", { value })),
      );
    });
    const checked = new Upload(topic, content, await prepare(topic, content, decimal));
    await checked.check(signal);
    signal.throwIfAborted();
    update(preview, previewOf(content, true));
    upload = checked;
    dialog.submit.disabled = content.records.length === 0;
  }

  async function read() {
    reading.abort();
    reading = new AbortController();
    const signal = AbortSignal.any([reading.signal, dialog.closed]);
    const [file] = controlOf(input).files ?? [];
    abandonUpload();
    update(preview, file && hint("Reading…"));
    if (!file) return;
    await sleep(TYPING_PAUSE_MS);
    try {
      await check(file, signal);
    } catch (error) {
      if (signal.aborted) return;
      const again = isTemporary(error) && button("Read again", read);
      update(preview, problem(forDialog(messageOf(error))), again);
    }
    revealAdvised(options, preview.textContent);
  }

  /**
   * @param {Values} values
   * @param {AbortSignal} closed
   */
  async function submit(values, closed) {
    const current = upload;
    if (!current) throw new Error("Nothing is imported. Wait for the preview.");
    const changed = running.signal;
    if (!isStarted && earlier && values.skip_stored === "true") {
      current.stored = Math.min(earlier.stored, current.lines.length);
    }
    isStarted = true;
    const show = () => changed.aborted || update(state, hint(current.progress()));
    show();
    await current.run(AbortSignal.any([closed, changed]), show);
    if (changed.aborted) throw new Error("The import has stopped, because its input has changed.");
    notify(current.progress());
    onWritten();
  }

  const dialog = ask(
    { title: `Import into ${topic}`, action: "Import" },
    [fields, preview, state],
    submit,
  );
  dialog.submit.disabled = true;
}
