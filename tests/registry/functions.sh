#!/bin/bash
# Runs unmodified AWS Lambda functions in JavaScript and Go on AWS's runtime clients. They return
# results, their errors are reported, and the call after a panic succeeds.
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
check "Go answers" until_ok 60 answers go '{"n": 21}' '"twice":42'
check "its error is told" fails go '{"fail": "error"}' 'no good'
check "and its panic" fails go '{"fail": "panic"}' 'no good'
check "the next call is answered" answers go '{"n": 4}' '"twice":8'
