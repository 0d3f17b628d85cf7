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
      # The longest interval of the series that you query: that of cgroups, or a longer `scrape_interval` or
      # `sample.interval_ms`. If it is too short, imported dashboards and Explore show no rates over short ranges.
      # Quorate's dashboards set their own.
      timeInterval: 15s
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
