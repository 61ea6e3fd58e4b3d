interface FileRecord {
  line: number;
  batch_bytes: number;
  record: LogRecord;
}

interface AppendLimits {
  batch_bytes: number;
  request_bytes: number;
  needs_keys: boolean;
}

interface FileContent {
  format: "records" | "events" | "csv" | "lines";
  encoding: string;
  csv: { separator: string; header_line: number | null; columns: string[] } | null;
  warnings: Values;
  limits: AppendLimits | null;
  records: FileRecord[];
}

interface FilePart extends FileContent {
  next: { cursor: string; head: number; position: number } | null;
}
