// Turns the files that a user selects into the body of a deployment.
import { isScalar, parseAllDocuments } from "yaml";
import { api, rawBody, unwrap } from "./client";
import { ofJob } from "./queries";

const maxDocumentBytes = 256 << 10;
const baseName = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

async function upload(file: File): Promise<string> {
  return (await unwrap(api.POST("/v1/modules", rawBody(file, "application/wasm")))).digest;
}

/** Uploads the selected modules, and returns the request options that deploy them. */
export async function prepareDeployment(files: File[], job?: string) {
  const modules = files.filter((file) => file.name.endsWith(".wasm"));
  const [document, extra] = files.filter((file) => !modules.includes(file));
  if (extra) throw new Error("Select only .wasm files and one module.yaml.");
  if (document) return fromDocument(document, modules, job);
  if (!job) throw new Error("A new job needs a module.yaml. To deploy without one, use weir deploy.");
  return withCurrentSettings(modules, job);
}

async function withCurrentSettings(files: File[], job: string) {
  const spec = (await unwrap(api.GET("/v1/jobs/{job}/versions", ofJob(job))))?.find((v) => v.current)?.spec;
  const modules = spec?.modules?.filter((m) => m.digest) ?? [];
  for (const file of files) {
    const [module, other] =
      modules.length === 1 && files.length === 1 ? modules : modules.filter((m) => baseName(m.file) === file.name);
    if (!module || other) throw new Error(`Cannot tell which module ${file.name} replaces. Select module.yaml too.`);
    module.digest = await upload(file);
  }
  return { ...ofJob(job), ...rawBody(JSON.stringify(spec), "application/json") };
}

/** Replaces each module's file with its digest in place, so that errors keep their line numbers. */
async function fromDocument(source: File, files: File[], job?: string) {
  if (source.size > maxDocumentBytes) throw new Error(`${source.name} is larger than 256 KiB.`);
  let text = await source.text();
  const used = new Set<File>();
  // The server validates the text. The failsafe schema reads every scalar as a string.
  for (const document of parseAllDocuments(text, { schema: "failsafe" }).toReversed()) {
    if (document.errors[0]) throw new Error(`${source.name}: ${document.errors[0].message}`);
    const kind = document.get("kind");
    if (kind === "weir.v1/job") job ??= document.getIn(["spec", "name"]) as string | undefined;
    const node = document.getIn(["spec", "file"], true);
    if (kind !== "weir.v1/module" || !isScalar<string>(node) || !node.range || node.value.startsWith("sha256:"))
      continue;
    const file = files.find((f) => f.name === baseName(node.value));
    if (!file) throw new Error(`${source.name} needs ${node.value}. Run weir build and select that file too.`);
    if (used.has(file)) throw new Error(`Two modules are named ${file.name}. Use weir deploy.`);
    used.add(file);
    text = `${text.slice(0, node.range[0])}"${await upload(file)}"${text.slice(node.range[1])}`;
  }
  if (!job) throw new Error(`${source.name} does not name a job. Set spec.name in a document of kind weir.v1/job.`);
  return { ...ofJob(job), ...rawBody(text, "application/yaml") };
}
