"""A worker that catches the errors of HTTP clients, and prints what it would log about them. It runs its task once."""

import json
import sys

import boto3
import httpx
import requests
from agentcoord import CoordinationClient
from botocore.config import Config
from botocore.exceptions import ClientError

SERVER, CLOSED_PORT = sys.argv[1:]


def connect(service, url=SERVER):
    """Uses a new session, which hasn't generated its exception classes yet."""
    session = boto3.Session(aws_access_key_id="test", aws_secret_access_key="test", region_name="us-east-1")
    return session.client(service, endpoint_url=url, config=Config(retries={"total_max_attempts": 1}))


def read_request(error):
    return error.request.method, str(error.request.url)


def read_response(error):
    response = error.response
    common = response.status_code, response.text, response.headers["date"], response.elapsed.total_seconds()
    return *read_request(error), *common, str(response.url), repr(response.request)


def read_httpx(error):
    response = error.response
    return *read_response(error), error.request.url.host, response.reason_phrase, response.http_version


def read_requests(error):
    return *read_response(error), error.request.path_url, error.response.ok, error.response.reason


CASES = {
    "httpx status": (lambda: httpx.get(f"{SERVER}/orders?page=2").raise_for_status(), read_httpx),
    "httpx refused": (lambda: httpx.get(f"{CLOSED_PORT}/"), read_request),
    "requests status": (lambda: requests.post(f"{SERVER}/orders?page=2").raise_for_status(), read_requests),
    "requests refused": (lambda: requests.get(f"{CLOSED_PORT}/orders"), lambda e: (*read_request(e), e.response)),
    "requests json": (lambda: requests.get(SERVER).json(), lambda error: (error.doc, error.pos)),
    "botocore refused": (lambda: connect("s3", CLOSED_PORT).list_buckets(), lambda e: e.kwargs["endpoint_url"]),
    "botocore hangup": (
        lambda: connect("s3").get_object(Bucket="profiles", Key="hangs-up"),
        lambda error: repr(error.request) and read_request(error),
    ),
}


def catch_generated_classes(task):
    s3 = connect("s3")
    try:
        task.step("s3", lambda: s3.get_object(Bucket="profiles", Key="ada"))
    except s3.exceptions.NoSuchKey as error:
        yield repr(error), error.response, error.operation_name, isinstance(error, ClientError)

    # Here the class is older than the exception, and another service has a class with the same name.
    dynamodb = connect("dynamodb")
    missing_table = dynamodb.exceptions.ResourceNotFoundException
    try:
        task.step("dynamodb", lambda: dynamodb.describe_table(TableName="orders"))
    except connect("kinesis").exceptions.ResourceNotFoundException:
        yield "the wrong service"
    except missing_table as error:
        yield repr(error), error.response


def handle(task):
    seen = {"generated": list(catch_generated_classes(task))}
    for name, (function, read) in CASES.items():
        try:
            task.step(name, function)
        except Exception as error:
            seen[name] = type(error).__name__, str(error), read(error)

    print(json.dumps(seen))
    task.receive("go-on")


with CoordinationClient.session("worker") as coord:
    coord.work(handle, limit=1)
