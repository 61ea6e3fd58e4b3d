interface FileRecord {
  line: number;
  record: LogRecord;
}

interface FileContent {
  format: "records" | "events" | "csv" | "lines";
  encoding: string;
  csv: { separator: string; header_line: number | null; columns: string[] } | null;
  warnings: Values;
  records: FileRecord[];
}

interface FilePart extends FileContent {
  next: { cursor: string; head: number; position: number } | null;
}
