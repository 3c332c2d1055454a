# An example. Use one scrape job for each cluster, with all its authority nodes and a name that starts with "bursar".
rule_files: [prometheus-rules.yml]
scrape_configs:
  - job_name: bursar
    scheme: https
    tls_config: {ca_file: /etc/prometheus/bursar-ca.crt}
    authorization: {credentials_file: /etc/prometheus/bursar.token}
    static_configs: [{targets: [auth-1.example:4285, auth-2.example:4285, auth-3.example:4285]}]
