"""Judges policies by the words of AWS's IAM user guide and compares sluice-policy-judge with that. See tests/script/policy_cases.sh.

The evaluator shares nothing with server/access: regular expressions, ipaddress and datetime do the work. Where the guide leaves room, the choice is marked "Choice" here and told in
server/policy/README.md."""
import base64
import collections
import datetime
import decimal
import ipaddress
import json
import random
import re
import subprocess
import sys

ME, ACCOUNT = 'arn:aws:iam::111122223333:user/ann', '111122223333'
ORDERS = 'arn:aws:kinesis:us-east-1:111122223333:stream/orders'


# ---- the evaluator ---------------------------------------------------------------------------------------------------------

class NoValue(Exception):
    """A policy variable cannot be resolved: an Allow does not apply. Its argument is true if the
    variable has several values; a Deny then applies. Otherwise it equals nothing in a Deny."""


def as_list(x):
    return x if isinstance(x, list) else [x]


def fill(text, request, variables, wildcards):
    """The text as a list of characters and wildcards (tuples), with its variables replaced."""
    out = []
    for variable, char in re.findall(r'\$\{([^}]*)\}|(.)', text, re.S):
        if variable and not variables:
            out += fill('$', request, False, wildcards) + fill('{' + variable + '}', request, False, wildcards)
        elif variable in ('*', '?', '$'):
            out += variable
        elif variable:
            key, default = re.fullmatch(r"([^,]*)(?:, *'(.*)')?", variable).groups()
            values = request['context'].get(key.lower()) or ([default] if default is not None else [])
            if len(values) != 1:
                raise NoValue(len(values) > 1)
            out += values[0]
        else:
            out.append((char,) if wildcards and char in '*?' else char)
    return out


def like(pattern, text, flags=0):
    return re.fullmatch(''.join({'*': '.*', '?': '.'}[p[0]] if isinstance(p, tuple) else re.escape(p) for p in pattern), text, re.S | flags) is not None


def arn_like(pattern, text):
    parts = [[]]
    for p in pattern:
        if p == ':' and len(parts) < 6:
            parts.append([])
        else:
            parts[-1].append(p)
    values = text.split(':', 5)
    return len(values) == 6 and (pattern == [('*',)] or (len(parts) == 6 and all(like(p, v) for p, v in zip(parts, values))))


def when(text):
    if re.fullmatch(r'\d{5,}', text):
        return datetime.datetime.fromtimestamp(int(text), datetime.timezone.utc)
    text += '-01' * (2 - text.count('-')) if 'T' not in text else ''
    moment = datetime.datetime.fromisoformat(text.replace('Z', '+00:00'))
    return moment if moment.tzinfo else moment.replace(tzinfo=datetime.timezone.utc)


def address(text):
    a = ipaddress.ip_address(text)
    return getattr(a, 'ipv4_mapped', None) or a


ORDER = {'Equals': lambda a, b: a == b, 'LessThan': lambda a, b: a < b, 'LessThanEquals': lambda a, b: a <= b, 'GreaterThan': lambda a, b: a > b, 'GreaterThanEquals': lambda a, b: a >= b}


def compare(operator, wanted, value, request, variables):
    """One value of the policy with one of the request; the operator without Not."""
    wanted = str(wanted).lower() if isinstance(wanted, bool) else str(wanted)
    if operator.startswith(('Numeric', 'Date')):
        read = decimal.Decimal if operator.startswith('Numeric') else when
        return ORDER[re.sub('^(Numeric|Date)', '', operator)](read(value), read(wanted))
    if operator == 'IpAddress':
        return address(value) in ipaddress.ip_network(wanted, strict=False)
    if operator == 'BinaryEquals':
        return base64.b64decode(wanted) == value.encode()
    pattern = fill(wanted, request, variables, operator in ('StringLike', 'ArnLike', 'ArnEquals'))
    if operator.startswith('Arn'):
        return arn_like(pattern, value)
    return like(pattern, value, re.I if operator in ('StringEqualsIgnoreCase', 'Bool') else 0)


def any_of(tests):
    """Is one of them true? A value without its variables counts only if none is. Choice: it spoils no other value of its list."""
    lacking = None
    for test in tests:
        try:
            if test():
                return True
        except NoValue as e:
            lacking = lacking if lacking and lacking.args[0] else e
    if lacking:
        raise lacking
    return False


def condition(operator, key, wanted, request, variables):
    quantifier, _, name = operator.rpartition(':')
    name, if_exists = re.fullmatch(r'(.*?)(IfExists)?', name).groups()
    values = request['context'].get(key.lower(), [])
    if name == 'Null':
        return any((str(w).lower() == 'true') == (not any(values)) for w in as_list(wanted))
    if quantifier:
        values = [v for v in values if v != '']
    negated = 'Not' in name
    positive = name.replace('Not', '')

    def fits(value):
        try:
            return any_of(lambda w=w: compare(positive, w, value, request, variables) for w in as_list(wanted)) != negated
        except NoValue as e:
            return request['deny'] and (negated or e.args[0])
    if not values:
        return bool(if_exists) or quantifier == 'ForAllValues' or (not quantifier and negated)
    # Choice: several values without a set operator are as ForAnyValue, or none of them may match a negated one.
    return all(map(fits, values)) if quantifier == 'ForAllValues' or (not quantifier and negated) else any(map(fits, values))


def principal(statement, request):
    """silent: not about the caller; allows: names him; trusts: names his account."""
    named = statement.get('Principal', statement.get('NotPrincipal'))
    named = ['*'] if named == '*' else [re.sub(r'^(\d{12})$', r'arn:aws:iam::\1:root', p) for p in as_list(named['AWS'])]
    root = 'arn:aws:iam::%s:root' % request['account']
    if 'NotPrincipal' in statement:
        # Choice: the account of an excepted user is named for his sake and excepts nobody else.
        alone = not any(p.startswith(root[:-4] + 'user/') for p in named)
        return 'silent' if request['principal'] in named or (root in named and alone) else 'allows'
    return 'allows' if '*' in named or request['principal'] in named else 'trusts' if root in named else 'silent'


def element(statement, name, value, request, variables, flags):
    tests = [lambda t=t: like(fill(t, request, variables, True), value, flags) for t in as_list(statement.get(name, statement.get('Not' + name)))]
    try:
        return any_of(tests) == (name in statement)
    except NoValue as e:
        return request['deny'] and (name not in statement or e.args[0])


def evaluate(case):
    request = dict(case, context={k.lower(): v for k, v in case['context'].items()})
    variables = case['policy'].get('Version') == '2012-10-17'
    effects = ['silent']
    for s in as_list(case['policy']['Statement']):
        who = principal(s, request) if case['of'] == 'resource' else 'allows'
        request['deny'] = s['Effect'] == 'Deny'
        if (who != 'silent' and element(s, 'Action', request['action'], request, variables, re.I) and element(s, 'Resource', request['resource'], request, variables, 0) and
                all(condition(o, k, w, request, variables) for o, keys in s.get('Condition', {}).items() for k, w in keys.items())):
            effects.append(who if s['Effect'] == 'Allow' else 'denies')
    return max(effects, key=['silent', 'trusts', 'allows', 'denies'].index)


# ---- cases -----------------------------------------------------------------------------------------------------------------

POOLS = {
    'String': (['x', 'X', 'x*', 'ann', 'a?n', '*n', '', 'é', '${aws:username}', '${aws:userid, \'x\'}', '${*}', 'a${$}', '?'], ['x', 'X', 'xy', 'ann', 'bob', '', 'é', '*', 'a$']),
    'Numeric': (['0', '1.5', -3, 10, '1e1', 2.5], ['0', '1.50', '-3', '10', '11', '2.4']),
    'Date': (['2020', '2020-02', '2020-02-29', '2020-02-29T12:00Z', '2020-02-29T13:30:00+01:30', '1582977600', '2020-02-29T12:00:00.500Z'],
             ['2020-02-29T12:00:00Z', '1582977600', '2020-01-01T00:00:00Z', '2020-02-01', '2021-01-01T00:00:01Z', '2020-02-29T12:00:00.500Z']),
    'Bool': (['true', 'false', True, False], ['true', 'false']),
    'Binary': (['eA==', 'YW5u'], ['x', 'ann']),
    'Ip': (['10.0.0.0/8', '10.1.2.3', '0.0.0.0/0', '::/0', '2001:db8::/33', '192.168.1.128/25'], ['10.1.2.3', '::ffff:10.9.9.9', '2001:db8::1', '2001:db8:8000::1', '192.168.1.127', '192.168.1.200']),
    'Arn': (['arn:aws:iam::*:user/*', 'arn:aws:iam::1:user/${aws:username}', 'arn:*:*:*:*:*', '*', 'arn:aws:s3:::b?/x'], ['arn:aws:iam::1:user/ann', 'arn:aws:iam::2:user/bob', 'arn:aws:s3:::b1/x', 'arn:aws:iam:1:user', 'arn:aws:s:a:b:c:d']),
}
OPERATORS = {
    'String': ['StringEquals', 'StringNotEquals', 'StringEqualsIgnoreCase', 'StringNotEqualsIgnoreCase', 'StringLike', 'StringNotLike'],
    'Numeric': ['Numeric' + o for o in [*ORDER, 'NotEquals']], 'Date': ['Date' + o for o in [*ORDER, 'NotEquals']], 'Bool': ['Bool'], 'Binary': ['BinaryEquals'], 'Ip': ['IpAddress', 'NotIpAddress'],
    'Arn': ['ArnEquals', 'ArnLike', 'ArnNotEquals', 'ArnNotLike'],
}
ACTIONS = ['kinesis:PutRecord', 'kinesis:GetRecords', 'kms:Decrypt', 'iam:CreateUser']
ACTION_PATTERNS = ['*', '*:*', 'kinesis:*', 'KINESIS:put*', 'kinesis:GetRecord?', 'kms:Decrypt', 'k*:*e*', 'iam:*User']
RESOURCES = [ORDERS, ORDERS + '/consumer/c:17', ORDERS[:-6] + 'ann', 'arn:aws:kms:us-east-1:111122223333:key/1-2', '*']
RESOURCE_PATTERNS = ['*', 'arn:*', ORDERS, ORDERS + '*', 'arn:aws:kinesis:*:*:stream/*', 'arn:aws:kinesis:*', 'arn:aws:k*:*:*:stream/${aws:username}', 'arn:aws:kms:*:*:key/?-?', 'arn:aws:kinesis:*:1*3:*/c:1?',
                     'arn:aws:kinesis:*:*:stream/${aws:none}', "arn:aws:kinesis:*:*:stream/${aws:none, 'orders'}"]
PRINCIPALS = ['*', ME, ACCOUNT, 'arn:aws:iam::%s:root' % ACCOUNT, 'arn:aws:iam::%s:user/bob' % ACCOUNT, '444455556666', 'arn:aws:iam::444455556666:user/ann']


def some(rng, pool, most=3):
    picked = rng.sample(pool, rng.randint(1, min(most, len(pool))))
    return picked[0] if len(picked) == 1 and rng.random() < 0.5 else picked


def made(rng):
    """A case by chance; each of its parts fits about every second time."""
    of = rng.choice(['identity', 'resource'])
    context = {'aws:username': ['ann']} if rng.random() < 0.9 else {}
    statements = []
    for _ in range(rng.choice([1, 1, 2, 3])):
        s = {'Effect': rng.choice(['Allow', 'Allow', 'Deny'])}
        s[rng.choice(['Action'] * 4 + ['NotAction'])] = some(rng, ACTION_PATTERNS)
        s[rng.choice(['Resource'] * 4 + ['NotResource'])] = some(rng, RESOURCE_PATTERNS)
        if of == 'resource':
            excepted = s['Effect'] == 'Deny' and rng.random() < 0.5
            who = some(rng, PRINCIPALS[excepted:])
            s['NotPrincipal' if excepted else 'Principal'] = who if who == '*' else {'AWS': who}
        for _ in range(rng.choice([0, 0, 1, 1, 2])):
            kind = rng.choice(list(OPERATORS))
            operator = rng.choice(['', '', '', 'ForAllValues:', 'ForAnyValue:']) + rng.choice(OPERATORS[kind]) + rng.choice(['', '', '', 'IfExists'])
            key = 'test:' + kind
            if rng.random() < 0.1:
                operator, wanted = 'Null', some(rng, ['true', 'false'], 1)
            else:
                wanted = some(rng, POOLS[kind][0])
            s.setdefault('Condition', {}).setdefault(operator, {})[rng.choice([key, key.upper()])] = wanted
            if rng.random() < 0.8:
                context[key] = rng.sample(POOLS[kind][1], rng.choice([1, 1, 1, 2]))
        statements.append(s)
    policy = {'Statement': statements[0] if len(statements) == 1 else statements}
    if rng.random() < 0.9:
        policy['Version'] = '2012-10-17'
    return {'policy': policy, 'of': of, 'action': rng.choice(ACTIONS), 'resource': rng.choice(RESOURCES), 'principal': ME, 'account': ACCOUNT, 'context': context}


def by_hand():
    """(case, verdict): examples of the guide's chapters, by the verdicts that stand there."""
    def case(verdict, effect='Allow', action='kinesis:PutRecord', resource=ORDERS, context=None, principal=ME, **elements):
        statement = dict({'Effect': effect, 'Action': '*', 'Resource': '*'}, **elements)
        return {'policy': {'Version': '2012-10-17', 'Statement': [statement]}, 'of': 'resource' if 'rincipal' in ''.join(elements) else 'identity', 'action': action, 'resource': resource,
                'principal': principal, 'account': principal.split(':')[4], 'context': context or {}}, verdict
    secure = {'Bool': {'aws:SecureTransport': 'false'}}
    tags = {'ForAllValues:StringNotLike': {'aws:TagKeys': ['key1*', 'key2*']}}
    bob, boss = 'arn:aws:iam::444455556666:user/Bob', 'arn:aws:iam::444455556666:root'
    return [
        # "Condition operators"
        case('denies', 'Deny', Condition=secure, context={'aws:SecureTransport': ['false']}),
        case('silent', 'Deny', Condition=secure, context={'aws:SecureTransport': ['true']}),
        case('silent', Condition={'StringEquals': {'aws:PrincipalTag/job-category': 'iamuser-admin'}}),
        case('allows', Condition={'StringLikeIfExists': {'ec2:InstanceType': ['t1.*', 't2.*']}}),
        case('silent', Condition={'StringLikeIfExists': {'ec2:InstanceType': ['t1.*', 't2.*']}}, context={'ec2:InstanceType': ['m3.large']}),
        case('denies', 'Deny', Condition={'StringNotEqualsIfExists': {'aws:RequestTag/x': 'y'}}),
        case('allows', Condition={'Null': {'aws:TokenIssueTime': 'true'}}),
        case('silent', Condition={'DateGreaterThan': {'aws:TokenIssueTime': '2020-01-01T00:00:01Z'}}),
        # "Multivalued context key examples"
        case('silent', 'Deny', Condition=tags, context={'aws:TagKeys': ['key1:legal', 'key3:x']}),
        case('denies', 'Deny', Condition=tags, context={'aws:TagKeys': ['key3:x', 'key4']}),
        case('denies', 'Deny', Condition=tags),
        # "Variables and tags"
        case('allows', Resource='arn:aws:kinesis:us-east-1:*:stream/${aws:username}-queue', resource='arn:aws:kinesis:us-east-1:1:stream/David-queue', context={'aws:username': ['David']}),
        case('allows', Condition={'StringEquals': {'aws:x': "${aws:userid, 'anonymous'}"}}, context={'aws:x': ['anonymous']}),
        case('silent', Condition={'StringNotEquals': {'aws:x': '${aws:userid}'}}, context={'aws:x': ['anonymous']}),
        # "NotPrincipal": everybody but Bob, whose account has to be named as well
        case('silent', 'Deny', NotPrincipal={'AWS': [bob, boss]}, principal=bob),
        case('denies', 'Deny', NotPrincipal={'AWS': [bob, boss]}, principal=bob.replace('Bob', 'Alice')),
        case('denies', 'Deny', NotPrincipal={'AWS': [bob, boss]}),
        # "Principal": an account's own policies decide about its users
        case('trusts', Principal={'AWS': ACCOUNT}),
        case('trusts', Principal={'AWS': boss}, principal=bob),
        case('allows', Principal={'AWS': [boss, bob]}, principal=bob),
        case('silent', Principal={'AWS': bob}, principal=bob.replace('Bob', 'bob')),
    ]


def main():
    rng = random.Random(int(sys.argv[2]))
    hand = by_hand()
    cases = [c for c, _ in hand] + [made(rng) for _ in range(3000)]
    lines = subprocess.run([sys.argv[1]], input='\n'.join(map(json.dumps, cases)), stdout=subprocess.PIPE, check=True, text=True).stdout.splitlines()
    assert len(lines) == len(cases)
    expected = [evaluate(c) for c in cases]
    wrong = [(c, e, got) for c, e, got in zip(cases, expected, lines) if e != got]
    wrong += [(c, verdict, 'evaluator: ' + e) for (c, verdict), e in zip(hand, expected) if e != verdict]
    for c, e, got in wrong[:5]:
        print('%s\n    expected %s, got %s' % (json.dumps(c), e, got))
    seen = collections.Counter(expected)
    print('%d cases, %d wrong; %s' % (len(cases), len(wrong), dict(seen)))
    sys.exit(1 if wrong or min(seen[v] for v in ('silent', 'trusts', 'allows', 'denies')) < 50 else 0)


main()
