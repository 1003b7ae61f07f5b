"""A server that responds to S3 requests with 200, but mostly not as S3 does.

Usage: s3_responses.py PORT. The bucket's name selects the behavior. Every upload must have the
right Content-MD5, as in an older store with Object Lock. The bucket "crc" requires a CRC-32C.
"""

import base64
import hashlib
import http.server
import sys

DECLARATION = '<?xml version="1.0" encoding="UTF-8"?>\n'
RESULT = "<CompleteMultipartUploadResult><ETag>e-2</ETag></CompleteMultipartUploadResult>"
PAGE = "<html><body>Please log in</body></html>"
COMPLETIONS = {
    "good": DECLARATION + "  \n" + RESULT,
    "slow": " \n " + DECLARATION + RESULT,
    "error": " \n " + DECLARATION + "<Error><Code>InternalError</Code></Error>",
    "cut": DECLARATION + RESULT[:-10],
    "blank": DECLARATION + "   ",
    "hollow": "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>",
}
LISTINGS = {
    "good": "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>",
    "cut": "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
}
sizes = {}


class Store(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def respond(self, body="", status=200, etag=True, length=None):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body) if length is None else length))
        if etag:
            self.send_header("ETag", '"e"')
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body.encode())

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        bucket = self.path.split("?")[0].split("/")[1]
        checksum = base64.b64encode(hashlib.md5(body).digest()).decode()
        if bucket == "page":
            self.respond(PAGE, etag=self.command != "GET")
        elif bucket == "anything":
            self.respond(etag=False)
        elif bucket == "signed":
            signed = self.headers["X-Amz-Content-Sha256"] == hashlib.sha256(body).hexdigest()
            self.respond(status=200 if signed else 403)
        elif bucket == "crc":
            # The check value of CRC-32C, which the test's body "123456789" has.
            expected = base64.b64encode(bytes.fromhex("e3069283")).decode()
            self.respond(status=200 if self.headers["X-Amz-Checksum-Crc32c"] == expected else 403)
        elif self.command == "PUT" and self.headers["Content-MD5"] != checksum:
            self.respond("<Error><Code>InvalidRequest</Code></Error>", 400)
        elif self.command == "PUT":
            sizes[self.path] = len(body)
            self.respond(COMPLETIONS["error"] * (len(body) == 1), etag=bucket != "untagged")
        elif self.command == "HEAD":
            self.respond(length=sizes.get(self.path, 0))
        elif self.command == "GET":
            self.respond(LISTINGS[bucket])
        elif self.command == "DELETE":
            self.respond(status=204)
        elif "uploads=" in self.path:
            self.respond(
                "<InitiateMultipartUploadResult><UploadId>u</UploadId>"
                "</InitiateMultipartUploadResult>"
            )
        else:
            self.respond(COMPLETIONS[bucket])

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve

    def log_message(self, *_):
        pass


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Store).serve_forever()
