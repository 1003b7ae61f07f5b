#!/bin/bash
# Runs unmodified AWS Lambda functions in JavaScript and Go on AWS's runtime clients. They return
# results, their errors are reported, and the call after a panic succeeds. Node.js handlers that are
# not async behave as on the runtime version that they name.
. "$(dirname "${BASH_SOURCE[0]}")/../integration/common.bash"

dir=$work/cluster
must "a node and its worker start" cluster_up "$dir" --nodes 1
must "the runtime client for Node.js is built" exits 0 "$build/sluice-runtime" nodejs "$dir/runtimes"

mkdir "$work/js" "$work/go"
cat >"$work/js/app.mjs" <<'END'
export const handler = async (event, context) => {
    console.log("called", context.awsRequestId);
    if (event.fail) throw new TypeError("no good");
    return { twice: 2 * event.n, left: context.getRemainingTimeInMillis() > 0 };
};
END
cat >"$work/js/old.js" <<'END'
let finished = 0;
const later = (f) => setTimeout(f, 50);
exports.handler = (event, context, callback) => {
    switch (event.style) {
    case "callback": return void later(() => callback(null, "called back"));
    case "error": return void later(() => callback(new Error("late error")));
    case "succeed": return void later(() => context.succeed("succeeded"));
    case "fail": return void later(() => context.fail(new Error("failed")));
    case "done": return void later(() => context.done(null, "is done"));
    case "throw": return void later(() => { throw new Error("thrown late"); });
    case "pending": later(() => finished++); return "ignored";
    case "early": later(() => finished++); return callback(null, "early");
    case "timer":
        setInterval(() => {}, 1000);
        context.callbackWaitsForEmptyEventLoop = false;
        return callback(null, `finished ${finished}`);
    }
};
exports.plain = () => "returned";
END
cat >"$work/go/main.go" <<'END'
package main

import (
	"context"
	"errors"

	"github.com/aws/aws-lambda-go/lambda"
)

type event struct {
	N    int
	Fail string
}

func handle(_ context.Context, e event) (map[string]int, error) {
	if e.Fail == "panic" {
		panic("no good")
	}
	if e.Fail != "" {
		return nil, errors.New("no good")
	}
	return map[string]int{"twice": 2 * e.N}, nil
}

func main() { lambda.Start(handle) }
END
build_go() { (cd "$work/go" && go mod init function && go get github.com/aws/aws-lambda-go@v1.55.1 && CGO_ENABLED=0 go build -o "$work/bootstrap/bootstrap" .) >"$work/go.log" 2>&1; }
mkdir "$work/bootstrap"
must "the function in Go is built" build_go
must "a function in JavaScript" exits 0 "$sluice" function create js --runtime nodejs20.x --handler app.handler --folder "$work/js" --memory 256m --timeout 20s
must "one in Go" exits 0 "$sluice" function create go --runtime provided.al2023 --handler bootstrap --folder "$work/bootstrap" --timeout 20s

answers() { exits 0 "$sluice" function invoke "$1" --event "$2" >/dev/null && grep -q "$3" "$work/out"; }
fails() { exits 1 "$sluice" function invoke "$1" --event "$2" && says "$3"; }
check "JavaScript answers" until_ok 60 answers js '{"n": 21}' '"twice":42,"left":true'
check "its error is told" fails js '{"fail": 1}' 'TypeError'
create_old() { # NAME RUNTIME HANDLER
    exits 0 "$sluice" function create "$1" --runtime "$2" --handler "$3" --folder "$work/js" \
        --memory 256m --timeout 20s
}
must "a handler that is not async" create_old old nodejs22.x old.handler
check "it calls back" until_ok 60 answers old '{"style": "callback"}' 'called back'
check "with an error" fails old '{"style": "error"}' 'late error'
check "context.succeed" answers old '{"style": "succeed"}' succeeded
check "context.fail" fails old '{"style": "fail"}' failed
check "context.done" answers old '{"style": "done"}' 'is done'
check "a plain return value is ignored" answers old '{"style": "pending"}' '^null'
check "a callback waits for the event loop" answers old '{"style": "early"}' early
check "unless it opts out; both had finished" answers old '{"style": "timer"}' 'finished 2'
check "an exception after the handler has returned" fails old '{"style": "throw"}' 'thrown late'
must "Node.js 24" create_old new nodejs24.x old.plain
check "takes a plain return value" until_ok 60 answers new '{}' returned
must "but no callback" create_old refused nodejs24.x old.handler
check "as in Lambda" fails refused '{}' CallbackHandlerDeprecated
check "Go answers" until_ok 60 answers go '{"n": 21}' '"twice":42'
check "its error is told" fails go '{"fail": "error"}' 'no good'
check "and its panic" fails go '{"fail": "panic"}' 'no good'
check "the next call is answered" answers go '{"n": 4}' '"twice":8'
check "the JavaScript SDKs reach the cluster" env COMPAT_SLUICE="$sluice" COMPAT_DIR="$dir" \
    /usr/bin/python3 -B "$repo/tests/compat/runtimes.py" javascript
