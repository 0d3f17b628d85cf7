"""Records a few measurements with the OpenTelemetry SDK, and exports them twice.

Usage: otlp.py http|grpc. The SDK's environment variables set everything else.
"""

import sys

from opentelemetry.exporter.otlp.proto.grpc import metric_exporter as grpc
from opentelemetry.exporter.otlp.proto.http import metric_exporter as http
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.metrics.view import ExponentialBucketHistogramAggregation, View

exporter = {"http": http, "grpc": grpc}[sys.argv[1]].OTLPMetricExporter()
provider = MeterProvider(
    metric_readers=[PeriodicExportingMetricReader(exporter)],
    views=[View(instrument_name="sizes", aggregation=ExponentialBucketHistogramAggregation())],
)
meter = provider.get_meter("shop")
orders = meter.create_counter("shop.orders", unit="{order}")
duration = meter.create_histogram("http.server.request.duration", unit="s", explicit_bucket_boundaries_advisory=[0.1, 1])
meter.create_up_down_counter("queue.size", unit="By").add(-7)
meter.create_gauge("cache.fill", unit="1").set(0.25)
sizes = meter.create_histogram("sizes", unit="By")
calls = {name: provider.get_meter(name).create_counter("calls") for name in ("db", "web")}
meter.create_counter("errors").add(1)
for seconds in (0.0625, 0.5):
    orders.add(2, {"payment.method": "card", "express": True})
    duration.record(seconds, {"http.response.status_code": 200})
    calls["db"].add(150)
    calls["web"].add(2)
    # The second round has a wider range, so a cumulative histogram lowers its scale.
    for size in range(1, 501):
        sizes.record(size if seconds < 0.1 else size + 500)
    provider.force_flush()
provider.shutdown()
