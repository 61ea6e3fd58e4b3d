"""Prometheus evaluates each alert on series without and with its problem."""

import pytest
import yaml
from tools import PACKAGING, run

RULES = PACKAGING / "monitoring/alerts.yaml"
ALERTS = [rule["alert"] for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]
DAY = 86400
# The values of each series without and with the problem. "0+5" starts at 0, and grows by 5 a minute.
SERIES = {
    "NotReady": {"laminarmq_ready": (1, 0)},
    "WritesRejected": {"laminarmq_disk_accepts_writes": (1, 0)},
    "DiskAlmostFull": {"laminarmq_disk_free_bytes": (11, 9), "laminarmq_disk_total_bytes": (100, 100)},
    "DataDirectoryMissing": {"laminarmq_partitions_without_directory": (0, 1)},
    "TooFewReplicas": {"laminarmq_partition_under_min_in_sync": (0, 1)},
    "UnderReplicated": {"kafka_topic_partition_under_replicated_partition": (0, 1)},
    "ReplicasInDoubt": {"laminarmq_partitions_in_doubt": (0, 1)},
    "ConsumerLagGrows": {"laminarmq_group_unread_records": (20000, "20000+5")},
    "RequestsWait": {"laminarmq_request_wait_seconds": (5, 30)},
    "SlowClientsEvicted": {"laminarmq_connections_evicted_total": (5, "5+1")},
    "ClockDiffers": {"laminarmq_clock_difference_seconds": (0, -3600)},
    "RetentionHeld": {"laminarmq_partitions_retention_held": (0, 1)},
    "CorruptSegments": {"laminarmq_corrupt_segments": (0, 1)},
    "DiskHangs": {"laminarmq_disk_hung_seconds": (0, "5+60")},
    "DiskHungRecently": {"laminarmq_disk_slow": (0, 1)},
    "SlowDisk": {
        'laminarmq_flush_duration_seconds_bucket{le="0.1"}': ("0+100", "0+90"),
        'laminarmq_flush_duration_seconds_bucket{le="1"}': ("0+100", "0+100"),
        'laminarmq_flush_duration_seconds_bucket{le="+Inf"}': ("0+100", "0+100"),
    },
    "FewFileDescriptors": {'process_open_fds{job="laminarmq"}': (70, 90), 'process_max_fds{job="laminarmq"}': (100, 100)},
    "CertificateExpires": {"laminarmq_certificate_expiry_timestamp_seconds": (8 * DAY, 6 * DAY)},
    "LoginsFail": {'laminarmq_logins_total{result="failed"}': ("0+1", "0+10")},
    "AuditLogIncomplete": {"laminarmq_audit_lines_dropped_total": (5, "5+1")},
    "QueueStalled": {"laminarmq_queue_stalled": (0, 1)},
    "DeadLettersBlocked": {"laminarmq_queue_dead_letters_blocked": (0, 1)},
    "JobsWithoutWorkers": {
        'laminarmq_queue_unserved_seconds{topic="jobs"}': (0, "0+60"),
        'laminarmq_queue_unserved_seconds{topic="dlq.jobs"}': (DAY, DAY),
    },
    "JobsFailed": {"laminarmq_queue_dead_letters_total": (5, "5+1")},
    "JobsDropped": {"laminarmq_queue_dropped_total": (5, "5+1")},
    "OldJobKeepsDiskSpace": {
        'laminarmq_queue_oldest_job_age_seconds{kind="queue"}': (2 * DAY, 2 * DAY),
        "laminarmq_disk_free_bytes": (50, 15),
        "laminarmq_disk_total_bytes": (100, 100),
    },
    "BackupTooOld": {"laminarmq_backup_age_seconds": (60, "0+60"), "laminarmq_backup_age_seconds_max": (300, 300)},
    "BackupFailing": {"laminarmq_backup_failing": (0, 1)},
    "TierUnreadable": {"laminarmq_tier_download_errors_total": (5, "5+1")},
    "MirrorFailing": {"laminarmq_mirror_failing": (0, 1)},
}


def scenario(alert, has_problem):
    inputs = []
    for name, (healthy, failing) in SERIES[alert.removeprefix("Laminarmq")].items():
        start, _, growth = str(failing if has_problem else healthy).partition("+")
        inputs.append({"series": name, "values": f"{start}+{growth or 0}x70"})
    firing = {
        "expr": f'count(ALERTS{{alertname="{alert}", alertstate="firing"}})',
        "eval_time": "70m",
        "exp_samples": [{"labels": "{}", "value": 1}] if has_problem else [],
    }
    return {"interval": "1m", "input_series": inputs, "promql_expr_test": [firing]}


def test_rules_are_valid():
    assert f"{len(ALERTS)} rules found" in run("promtool", "check", "rules", RULES)


@pytest.mark.parametrize("has_problem", [False, True])
def test_each_alert_fires_only_with_its_problem(has_problem, tmp_path):
    tests = {"rule_files": [str(RULES)], "tests": [scenario(alert, has_problem) for alert in ALERTS]}
    (tmp_path / "tests.yaml").write_text(yaml.safe_dump(tests))
    assert "SUCCESS" in run("promtool", "test", "rules", tmp_path / "tests.yaml")
