"""Values of the chart that several tests use."""

SECURED = {
    "security": {"enabled": True, "existingSecret": "logins"},
    "backup": {"enabled": True, "existingClaim": "backups", "keySecret": "backup-key"},
    "httpApi": {"enabled": True},
}

# Several strings would be numbers or booleans if a template forgot their quotes.
EVERYTHING = {
    "security": {"enabled": True, "existingSecret": "1", "tlsSecret": "true"},
    "backup": {"enabled": True, "url": "s3://bucket/prefix", "keySecret": "2", "credentialsSecret": "3"},
    "httpApi": {"enabled": True},
    "monitoring": {
        "podMonitor": {"enabled": True, "loginSecret": "4", "labels": {"release": "5"}},
        "alerts": {"enabled": True},
        "dashboard": {"enabled": True},
    },
    "mirror": {"enabled": True, "source": "kafka:9092", "secret": "8"},
    "storage": {"size": "1.5Ti", "className": "6"},
    "imagePullSecrets": [{"name": "registry"}],
    "podLabels": {"team": "7", "app.kubernetes.io/name": "other"},
    "podAnnotations": {"note": "a: b\nc"},
    "serviceAccountName": "default",
    "nodeSelector": {"ssd": "true"},
    "tolerations": [{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 86400000}],
    "topologySpreadConstraints": [
        {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}}
    ],
    "podSecurityContext": {"runAsUser": 1000660000},
    "extraEnv": [{"name": "LAMINARMQ_ADVERTISE", "value": "$(POD_NAME).example.com:9092"}],
    "extraVolumes": [{"name": "audit", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "audit", "mountPath": "/audit"}],
}
