"""One S3 bucket in memory, on loopback. Tests give it the behavior of providers and outages that a real server lacks."""

import hashlib
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Callable, Dict, List, Mapping, NamedTuple, Optional, Tuple
from urllib.parse import parse_qsl, unquote, urlsplit

from s3_server import KEY, SECRET, isolate_rclone

Refusal = Optional[Tuple[int, str]]     # an HTTP status and an S3 error code
Reply = Tuple[int, bytes, Mapping[str, str]]


class Request(NamedTuple):
    """The names of the headers are in lower case."""

    method: str
    key: str
    query: Dict[str, str]
    headers: Dict[str, str]
    body: bytes


class MockBucket:
    """s3://bucket leads here until the test ends."""

    def __init__(self, test: unittest.TestCase) -> None:
        self.objects: Dict[str, bytes] = {}
        self.requests: List[Request] = []
        self.refuse: Callable[[Request], Refusal] = lambda _: None      # may also block
        self.alter: Callable[[bytes], bytes] = lambda content: content  # applied to a small upload
        self.is_encrypted = False       # with KMS: an ETag is not the MD5 sum
        self.reports_versions = False
        self._headers: Dict[str, Dict[str, str]] = {}
        self._parts: Dict[str, Dict[int, bytes]] = {}
        server = _Server(self)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        test.addCleanup(server.server_close)
        test.addCleanup(server.shutdown)
        isolate_rclone(test, {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_EC2_METADATA_DISABLED": "true",
                              "AWS_ENDPOINT_URL": f"http://127.0.0.1:{server.server_port}"})

    def answer(self, request: Request) -> Reply:
        self.requests.append(request._replace(body=b""))
        key = request.key
        if refusal := self.refuse(request):
            return refusal[0], f"<Error><Code>{refusal[1]}</Code></Error>".encode(), {}
        if not key:
            return 200, self._list(request.query.get("prefix", "")), {}
        if request.method in ("PUT", "POST"):
            status, body, headers = self._upload(request)
            return status, body, {**headers, **({"x-amz-version-id": "1"} if self.reports_versions else {})}
        if request.method == "DELETE":
            if "uploadId" not in request.query:
                self.objects.pop(key, None)
            return 204, b"", {}
        if key not in self.objects:
            return 404, b"<Error><Code>NoSuchKey</Code></Error>", {}
        return 200, self.objects[key], {"Last-Modified": "Mon, 01 Jan 2001 00:00:00 GMT", **self._headers.get(key, {})}

    def _upload(self, request: Request) -> Reply:
        """Serves a simple upload, or one of the three requests of a multipart upload."""
        key, query = request.key, request.query
        if "partNumber" in query:
            self._parts[query["uploadId"]][int(query["partNumber"])] = request.body
            return 200, b"", {"ETag": f'"{self._digest(request.body).hex()}"'}
        if "uploadId" in query:
            parts = [part for _, part in sorted(self._parts[query["uploadId"]].items())]
            self.objects[key], digests = b"".join(parts), b"".join(map(self._digest, parts))
            self._headers[key]["ETag"] = tag = f'"{hashlib.md5(digests).hexdigest()}-{len(parts)}"'
            return 200, f"<CompleteMultipartUploadResult><ETag>{tag}</ETag></CompleteMultipartUploadResult>".encode(), {}
        self._headers[key] = {name: value for name, value in request.headers.items() if name.startswith("x-amz-meta-")}
        if "uploads" in query:
            self._parts[upload := f"{key}-{len(self.requests)}"] = {}
            return 200, f"<InitiateMultipartUploadResult><UploadId>{upload}</UploadId></InitiateMultipartUploadResult>".encode(), {}
        self.objects[key] = self.alter(request.body)
        self._headers[key]["ETag"] = f'"{self._digest(self.objects[key]).hex()}"'
        return 200, b"", self._headers[key]

    def _digest(self, content: bytes) -> bytes:
        return hashlib.md5(content + b"encrypted" * self.is_encrypted).digest()

    def _list(self, prefix: str) -> bytes:
        rows = set()
        for key, content in self.objects.copy().items():
            if key.startswith(prefix):
                name, slash, _ = key[len(prefix):].partition("/")
                rows.add(f"<CommonPrefixes><Prefix>{prefix}{name}/</Prefix></CommonPrefixes>" if slash else
                         f"<Contents><Key>{key}</Key><Size>{len(content)}</Size>"
                         "<LastModified>2001-01-01T00:00:00Z</LastModified></Contents>")
        return f"<ListBucketResult><IsTruncated>false</IsTruncated>{''.join(sorted(rows))}</ListBucketResult>".encode()


class _Server(ThreadingHTTPServer):
    def __init__(self, bucket: MockBucket) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.bucket = bucket

    def handle_error(self, *_: Any) -> None:
        """rclone may close a connection at any time."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: _Server

    def serve(self) -> None:
        url = urlsplit(self.path)
        status, body, headers = self.server.bucket.answer(Request(
            self.command, unquote(url.path)[1:].partition("/")[2], dict(parse_qsl(url.query, keep_blank_values=True)),
            {name.lower(): value for name, value in self.headers.items()},
            self.rfile.read(int(self.headers.get("Content-Length", 0)))))
        self.send_response(status)
        for name, value in {**headers, "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_DELETE = do_GET = do_HEAD = do_POST = do_PUT = serve

    def log_message(self, *_: Any, **__: Any) -> None:
        pass
