// One topic: its records, partitions and configs.

import { get, path, send } from "./api.js";
import { ask, badge, button, card, facts, field, h, heading, links, live, notify, table, update } from "./dom.js";
import { bytes, count, plural, short } from "./format.js";
import { partitionChoice, position, positionFields } from "./position.js";
import { recordPage } from "./record.js";
import { records } from "./records.js";

/** @param {Visit} visit */
export async function topic(visit) {
  const [{ root, signal }, [, name, tab = "records", partition, offset]] = [visit, visit.path];
  /** @type {() => Promise<Topic>} */
  const load = () => get(path`topics/${name}`, signal);
  const [first, base] = [await load(), path`#/topics/${name}`];
  const content = () => {
    if (tab === "partitions") return partitions(name, signal, load);
    if (tab === "configs") return configs(name, signal);
    return offset === undefined ? records(visit, first) : recordPage(visit, name, partition, offset);
  };
  update(root,
    heading("h1", name, button("Trim", () => trim(first)), button("Delete", () => load().then(remove, () => remove(first)), "danger")),
    live(signal, load, (it) => facts({
      Partitions: count(it.partitions), Replicas: it.replication_factor, Records: count(it.records), Size: bytes(it.bytes), "Records/s": short(it.records_per_second),
    })),
    h("nav", { "aria-label": "Topic" }, links({ Records: base, Partitions: `${base}/partitions`, Configs: `${base}/configs` }, tab)),
    content());
}

/** @param {string} name @param {AbortSignal} signal @param {() => Promise<Topic>} load */
function partitions(name, signal, load) {
  const replicas = (/** @type {Partition} */ it) =>
    it.replicas.map((node) => [it.in_sync.includes(node) ? badge(String(node), "good") : badge(`${node} not in sync`, "bad"), " "]);
  const list = live(signal, load, (topic) => table("Partitions", topic.partition_states, "", [
    ["Partition", (it) => h("a", { href: path`#/topics/${name}?partition=${it.partition}` }, it.partition)],
    ["Leader", (it) => it.leader ?? badge("none", "bad")],
    ["Replicas", replicas],
    ["Start offset", (it) => count(it.start_offset), "number"],
    ["End offset", (it) => count(it.end_offset), "number"],
    ["Size", (it) => bytes(it.bytes), "number"],
    ["Records/s", (it) => short(it.records_per_second), "number"],
  ]));
  const number = { type: "number", min: 1, placeholder: "unchanged" };
  const change = () => ask("Change partitions and replicas", "Change", [
    h("p", {}, "Partitions can only be added. Keys then go to other partitions than before."),
    field("Partitions", "partitions", number),
    field("Replicas", "replicas", number),
  ], async (values) => {
    await send("PATCH", path`topics/${name}`, { partitions: Number(values.partitions) || null, replication_factor: Number(values.replicas) || null });
    await list.refresh();
  });
  return card(heading("h2", "Partitions", button("Change", change)), list);
}

/** Those that exist only for the sake of Kafka's tools come last. @param {Config} it */
const rank = (it) => (it.is_set ? -1 : Number(/no effect/i.test(it.documentation)));

/** @param {string} name @param {AbortSignal} signal */
function configs(name, signal) {
  const target = path`topics/${name}/configs`;
  const set = async (/** @type {Config} */ config, /** @type {string | null} */ value) => {
    await send("PATCH", target, { [config.name]: value });
    await list.refresh();
    notify(`${config.name} is changed.`);
  };
  const edit = (/** @type {Config} */ it) =>
    ask(it.name, "Save", [h("p", {}, it.documentation), field("Value", "value", { value: it.value ?? "" })], ({ value }) => set(it, value.trim()));
  const reset = (/** @type {Config} */ it) => ask(it.name, "Use the default", h("p", {}, `The value ${it.value} is removed.`), () => set(it, null));
  /** @type {() => Promise<Config[]>} */
  const load = async () => (await get(target, signal)).configs;
  const list = live(signal, load, (all) => table("Configs", all.toSorted((a, b) => rank(a) - rank(b)), "", [
    ["Config", (it) => [h("p", { class: "mono" }, it.name), h("p", { class: "muted" }, it.documentation)], "wrap"],
    ["Value", (it) => [h("span", { class: "mono" }, it.value), " ", it.is_set && badge("set", "good")]],
    ["", (it) => [it.is_set && button("Reset", () => reset(it), "small"), " ", button("Edit", () => edit(it), "small")], "number"],
  ]));
  return card("Configs", list);
}

/** @param {Topic} topic */
function trim(topic) {
  /** @type {(values: Values, dry_run: boolean) => Promise<number>} */
  const run = async (values, dry_run) => {
    const body = { before: position(values), partition: values.partition ? Number(values.partition) : null, dry_run };
    /** @type {OffsetChange[]} */
    const changes = (await send("POST", path`topics/${topic.name}/trim`, body)).partitions;
    return changes.reduce((sum, it) => sum + it.to - (it.from ?? 0), 0);
  };
  const kinds = [["time", "before a time"], ["offset", "before an offset"], ["end", "all records"]];
  const fields = positionFields(partitionChoice(topic), kinds, async (_, values) =>
    h("p", {}, `This deletes ${plural(await run(values, true), "record")} for good, also for groups that have not read them.`));
  ask(`Trim ${topic.name}`, "Delete records", fields, async (values) => {
    notify(`Deleted ${plural(await run(values, false), "record")}.`);
    dispatchEvent(new Event("hashchange"));
  }, "danger");
}

/** @param {Topic} topic */
function remove({ name, records, partitions, bytes: size }) {
  const amount = records === null ? "all records" : `${plural(records, "record")} (${bytes(size)})`;
  ask(`Delete ${name}`, "Delete topic", [
    h("p", {}, `This deletes ${amount} in ${plural(partitions, "partition")}, the configs, and the offsets of all groups. It cannot be undone.`),
    field("Type the name of the topic", "name", { required: true }),
  ], async (values) => {
    if (values.name.trim() !== name) throw new Error(`Type ${name} to delete the topic.`);
    await send("DELETE", path`topics/${name}`);
    location.hash = "#/topics";
    notify(`Deleted ${name}.`);
  }, "danger");
}
