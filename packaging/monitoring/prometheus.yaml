# Scrapes secured brokers. Write a new password to laminarmq.password, and create the user, who can read no records:
#
#     laminarmq user create prometheus --new-password-file laminarmq.password
#     laminarmq acl create --principal prometheus --operation describe --cluster
#     laminarmq cluster ca > laminarmq-ca.pem
scrape_configs:
  - job_name: laminarmq
    scheme: https
    tls_config:
      ca_file: laminarmq-ca.pem
      # Every certificate of `--secure` has this name, whichever address is scraped. Remove it for certificates of your own.
      server_name: localhost
    basic_auth:
      username: prometheus
      password_file: laminarmq.password
    static_configs:
      - targets: ["10.0.0.1:8080", "10.0.0.2:8080", "10.0.0.3:8080"]
