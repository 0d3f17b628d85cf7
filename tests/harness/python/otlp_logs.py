"""Logs an exception inside a span with the OpenTelemetry SDK.

Usage: otlp_logs.py http|grpc. The SDK's environment variables set everything else.
"""

import sys

from opentelemetry._logs import SeverityNumber
from opentelemetry.exporter.otlp.proto.grpc import _log_exporter as grpc
from opentelemetry.exporter.otlp.proto.http import _log_exporter as http
from opentelemetry.sdk._logs import LoggerProvider
from opentelemetry.sdk._logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.trace import TracerProvider

provider = LoggerProvider()
exporter = {"http": http, "grpc": grpc}[sys.argv[1]].OTLPLogExporter()
provider.add_log_record_processor(BatchLogRecordProcessor(exporter))
logger = provider.get_logger("checkout")
with TracerProvider().get_tracer("shop").start_as_current_span("pay"):
    logger.emit(
        body="card declined, token=abc",
        severity_number=SeverityNumber.ERROR,
        attributes={"order.id": 7, "db.password": "two words"},
    )
logger.emit(body={"items": [1, 2]}, severity_number=SeverityNumber.INFO)
provider.shutdown()
