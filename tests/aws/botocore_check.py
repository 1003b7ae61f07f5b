"""Compares sluice-aws-vectors with botocore: signatures, frames of the event stream, the API model. See tests/script/aws_botocore.sh."""
import calendar
import datetime
import json
import os
import random
import subprocess
import sys
import urllib.parse

import botocore
from botocore.auth import SigV4Auth, SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.eventstream import EventStreamBuffer
from checks import check, count, finish

VECTORS = sys.argv[1]


def run(argument, data=b''):
    return subprocess.run([VECTORS, argument], input=data, stdout=subprocess.PIPE, check=True).stdout


# ---- signatures ------------------------------------------------------------------------------------------------------------

def signed(rng, presigned):
    """A request as botocore signs it, as a dictionary of the fields of `verify`."""
    path = rng.choice(['/', '', '/a/b', '/a%20b/c', '/x//y/../z/', '/\u00e9'])
    query = [(rng.choice(['a', 'b', 'A-1', 'x y']), rng.choice(['', '1', 'v w', '/+=', '\u00fc~', 'a%b'])) for _ in range(rng.randrange(4))]
    url = 'http://' + rng.choice(['localhost:4567', 'kinesis.us-east-1.amazonaws.com']) + urllib.parse.quote(path, safe='/%')
    if query:
        url += '?' + '&'.join(urllib.parse.quote(k, safe='') + '=' + urllib.parse.quote(v, safe='') for k, v in query)
    # The signer of queries moves a JSON body's members into the query.
    body = b'{"Limit": "3"}' if presigned else rng.randbytes(rng.randrange(200))
    headers = {'X-Amz-Target': 'Kinesis_20131202.ListStreams', 'Content-Type': 'application/x-amz-json-1.1'}
    if rng.random() < 0.5:
        headers['X-Blanks'] = '  a    b  '
    request = AWSRequest(method='POST', url=url, data=body, headers=headers)
    secret = ''.join(rng.choices('abcdefghijklmnopqrstuvwxyzABC/+', k=40))
    token = rng.choice([None, 'token/with+signs=='])
    signer = (SigV4QueryAuth if presigned else SigV4Auth)(Credentials('AKIDEXAMPLE', secret, token), 'kinesis', rng.choice(['us-east-1', 'eu-west-3']))
    signer.add_auth(request)
    parts = urllib.parse.urlsplit(request.url)
    when = dict(urllib.parse.parse_qsl(parts.query)).get('X-Amz-Date') or request.context['timestamp']
    fields = {'method': 'POST', 'target': (parts.path or '/') + ('?' + parts.query if parts.query else ''), 'body': request.body or b'', 'secret': secret,
              'region': signer._region_name, 'now': calendar.timegm(datetime.datetime.strptime(when, '%Y%m%dT%H%M%SZ').timetuple()),
              'headers': [(k, v) for k, v in request.headers.items()]}
    if not any(k.lower() == 'host' for k, _ in fields['headers']):
        fields['headers'].append(('Host', parts.netloc))
    return fields


def text(fields):
    lines = ['method ' + fields['method'], 'target ' + fields['target'], 'secret ' + fields['secret'], 'region ' + fields['region'],
             'now %d' % fields['now'], 'body ' + fields['body'].hex()]
    lines += ['header %s:%s' % (k, v if isinstance(v, str) else v.decode()) for k, v in fields['headers']]
    return '\n'.join(lines) + '\n\n'


def changed(rng, fields):
    """The same request with one thing changed that its signature covers."""
    other = dict(fields, headers=list(fields['headers']))
    what = rng.choice(['method', 'target', 'body', 'secret', 'host', 'operation', 'now'])
    if what == 'method':
        other['method'] = 'PUT'
    elif what == 'target':
        other['target'] = '/other' + other['target']
    elif what == 'body':
        other['body'] = other['body'] + b'x'
    elif what == 'secret':
        other['secret'] = other['secret'][:-1] + '_'
    elif what == 'now':
        other['now'] += 4000
    else:
        name = 'host' if what == 'host' else 'x-amz-target'
        other['headers'] = [(k, str(v) + 'x' if k.lower() == name else v) for k, v in other['headers']]
    return what, other


def signatures():
    rng = random.Random(1)
    requests = [('good', signed(rng, i % 3 == 0)) for i in range(300)]
    requests += [changed(rng, signed(rng, i % 3 == 0)) for i in range(300)]
    answers = run('verify', ''.join(text(f) for _, f in requests).encode()).decode().splitlines()
    check('an answer to each request', len(answers) == len(requests))
    for (what, fields), answer in zip(requests, answers):
        if what == 'good':
            check('signed by botocore: %s: %s' % (answer, fields), answer == 'ok')
        else:
            expected = 'Signature expired' if what == 'now' else 'does not match the signature you provided'
            check('%s was changed: %s: %s' % (what, answer, fields), answer.startswith('InvalidSignatureException') and expected in answer)


# ---- the event stream --------------------------------------------------------------------------------------------------------

def events():
    buffer = EventStreamBuffer()
    buffer.add_data(run('events'))
    frames = [frame.to_response_dict() for frame in buffer]
    check('three frames, not %d' % len(frames), len(frames) == 3)
    first, event, error = frames
    check('the first frame', first['headers'] == {':message-type': 'event', ':event-type': 'initial-response', ':content-type': 'application/x-amz-json-1.1'})
    check('the first frame\'s payload', first['body'] == b'{}' and first['status_code'] == 200)
    check('the event', event['headers'][':event-type'] == 'SubscribeToShardEvent' and event['status_code'] == 200)
    body = json.loads(event['body'])
    check('the record', body['Records'][0]['Data'] == 'AAEC/w==' and body['Records'][0]['PartitionKey'] == 'k\u00e9"')
    check('its times', body['Records'][0]['ApproximateArrivalTimestamp'] == 1443104876.363 and body['MillisBehindLatest'] == 0)
    check('the exception', error['headers'][':message-type'] == 'exception' and error['headers'][':exception-type'] == 'ResourceInUseException')
    check('the exception\'s message', error['status_code'] == 400 and json.loads(error['body'])['message'] == 'Another subscription took over.')


# ---- the model -----------------------------------------------------------------------------------------------------------------

def model():
    ours = {}
    for line in run('model').decode().splitlines():
        operation, path, kind, required = line.split()
        ours[operation, path] = (kind, required)
    kinds = [kind for kind, _ in ours.values()]
    check('46 operations of Kinesis, 32 of KMS, 12 of Firehose, 37 of Lambda and 20 of Kinesis Data Analytics', kinds.count('operation') == 46 + 32 + 12 + 37 + 20)
    service_model(ours, 'kinesis', '2013-12-02')
    service_model(ours, 'kms', '2014-11-01')
    service_model(ours, 'firehose', '2015-08-04')
    service_model(ours, 'lambda', '2015-03-31')
    service_model(ours, 'kinesisanalytics', '2015-08-14')


def service_model(ours, service, version):
    with open(os.path.join(os.path.dirname(botocore.__file__), 'data', service, version, 'service-2.json')) as f:
        theirs = json.load(f)
    shapes = theirs['shapes']
    opened = {(operation, path.rpartition('.')[0]) for operation, path in ours}
    # Of some destinations and sources of Firehose, and event sources of Lambda, we only want to know that they were asked for.
    closed = {key for key, (kind, _) in ours.items() if service in ('firehose', 'lambda') and kind in ('structure', 'list') and key not in opened}

    def walk(operation, path, shape):
        if shape['type'] == 'list':
            shape = shapes[shape['member']['shape']]
        for name, to in shape.get('members', {}).items():
            inner = path + '.' + name
            kind, required = ours.get((operation, inner), (None, None))
            check('%s %s: %s' % (operation, inner, kind), kind == shapes[to['shape']]['type'])
            check('%s %s is required' % (operation, inner), name in shape.get('required', []) or required == 'optional')
            if (operation, inner) not in closed:
                walk(operation, inner, shapes[to['shape']])

    for name, facts in theirs['operations'].items():
        operation = service + '.' + name
        check(operation, (operation, '-') in ours)
        if ours.get((operation, '-'), ('',))[0] == 'operation':
            walk(operation, '', shapes[facts['input']['shape']])


signatures()
events()
model()
check('at least 800 checks', count() >= 800, count())
finish('botocore')
