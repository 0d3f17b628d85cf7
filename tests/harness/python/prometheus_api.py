"""Makes every kind of request that prometheus-api-client has.

    prometheus_api.py URL TOKEN

The server must scrape the job `shop`, whose one target has the counter `orders_total` at 7.
"""

import sys
from datetime import UTC, datetime, timedelta

from prometheus_api_client import PrometheusApiClientException, PrometheusConnect

METRIC = "orders_total"


def expect(found, wanted):
    assert found == wanted, f"found {found!r}, wanted {wanted!r}"


def check_samples(client):
    end = datetime.now(UTC)
    start = end - timedelta(minutes=1)

    expect(client.custom_query(METRIC)[0]["value"][1], "7")
    expect(client.get_current_metric_value(METRIC, {"job": "shop"})[0]["value"][1], "7")
    expect(client.custom_query_range(METRIC, start, end, "1")[0]["values"][-1][1], "7")
    expect(client.get_metric_range_data(METRIC)[0]["values"][-1][1], "7")
    expect(client.get_series(start, end, {"match[]": METRIC})[0]["job"], "shop")


def check_labels(client):
    selected = {"match[]": METRIC}
    expect(client.all_metrics(selected), [METRIC])
    expect(client.get_label_names(selected), ["__name__", "instance", "job"])
    expect(client.get_label_values("job", selected), ["shop"])


def check_targets(client):
    expect(client.get_scrape_pools(), ["shop"])
    [target] = client.get_targets("active", "shop")["activeTargets"]
    expect(target["health"], "up")

    metadata = {"type": "counter", "help": "Orders.", "unit": ""}
    expect(client.get_metric_metadata(METRIC), [{"metric_name": METRIC, **metadata}])
    expect(
        client.get_target_metadata({"job": "shop"}, METRIC),
        [{"target": target["labels"], **metadata}],
    )


def check_error(client):
    try:
        client.custom_query(f"rate({METRIC})")
    except PrometheusApiClientException as error:
        assert "bad_data" in str(error), error
    else:
        raise AssertionError("an invalid query succeeded")


def main(url, token):
    for method in "GET", "POST":
        client = PrometheusConnect(
            url, headers={"Authorization": f"Bearer {token}"}, method=method
        )
        expect(client.check_prometheus_connection(), True)
        check_samples(client)
        check_labels(client)
        check_targets(client)
        check_error(client)


if __name__ == "__main__":
    main(*sys.argv[1:])
