"""A server that responds to S3 requests with 200, but mostly not as S3 does.

Usage: s3_responses.py PORT. The bucket's name selects the behavior. Every upload must have the
right Content-MD5, as in an older store with Object Lock. The bucket "crc" requires a CRC-32C.
"""

import base64
import hashlib
import sys

import mock_http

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


class Store(mock_http.Handler):
    def reply(self, body="", status=200, etag=True, length=None):
        headers = {"Content-Length": len(body) if length is None else length}
        self.respond(status, body, headers | {"ETag": '"e"' if etag else None})

    def serve(self):
        body = self.body
        bucket = self.path.split("?")[0].split("/")[1]
        checksum = base64.b64encode(hashlib.md5(body).digest()).decode()
        if bucket == "page":
            self.reply(PAGE, etag=self.command != "GET")
        elif bucket == "anything":
            self.reply(etag=False)
        elif bucket == "signed":
            signed = self.headers["X-Amz-Content-Sha256"] == hashlib.sha256(body).hexdigest()
            self.reply(status=200 if signed else 403)
        elif bucket == "crc":
            # The check value of CRC-32C, which the test's body "123456789" has.
            expected = base64.b64encode(bytes.fromhex("e3069283")).decode()
            self.reply(status=200 if self.headers["X-Amz-Checksum-Crc32c"] == expected else 403)
        elif self.command == "PUT" and self.headers["Content-MD5"] != checksum:
            self.reply("<Error><Code>InvalidRequest</Code></Error>", 400)
        elif self.command == "PUT":
            sizes[self.path] = len(body)
            self.reply(COMPLETIONS["error"] * (len(body) == 1), etag=bucket != "untagged")
        elif self.command == "HEAD":
            self.reply(length=sizes.get(self.path, 0))
        elif self.command == "GET":
            self.reply(LISTINGS[bucket])
        elif self.command == "DELETE":
            self.reply(status=204)
        elif "uploads=" in self.path:
            self.reply(
                "<InitiateMultipartUploadResult><UploadId>u</UploadId>"
                "</InitiateMultipartUploadResult>"
            )
        else:
            self.reply(COMPLETIONS[bucket])

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve


mock_http.Server(Store, sys.argv[1]).serve_forever()
