# Grafana's data sources. Copy to /etc/grafana/provisioning/datasources/ and give Grafana the token in its environment:
#   QUORATE_TOKEN=$(quorate token create --http grafana --role viewer)
apiVersion: 1
datasources:
  - name: Quorate
    uid: quorate
    type: prometheus
    access: proxy
    # From another host, use https:// and put the aggregator's root certificate in tlsCACert.
    url: http://127.0.0.1:7444
    isDefault: true
    jsonData:
      httpMethod: POST
      prometheusType: Prometheus
      # The agents' sampling interval (`sample.interval_ms`). Quorate's dashboards work at any interval, but
      # imported ones show no rates if this is too short.
      timeInterval: 1s
      httpHeaderName1: Authorization
    secureJsonData:
      httpHeaderValue1: Bearer $QUORATE_TOKEN
  - name: Quorate logs
    uid: quorate-logs
    type: loki
    access: proxy
    url: http://127.0.0.1:7444
    jsonData:
      # The data source above already lists the rules.
      manageAlerts: false
      httpHeaderName1: Authorization
    secureJsonData:
      httpHeaderValue1: Bearer $QUORATE_TOKEN
