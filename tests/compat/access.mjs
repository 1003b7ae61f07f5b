// The AWS SDK for JavaScript, as a user who may do one thing: it signs rightly, and denials come as its errors.
import { execFileSync } from 'node:child_process'
import { cluster, refused, run } from './harness.mjs'
import { check, until } from '../lib/checks.mjs'

async function user() {
    const statement = { Effect: 'Allow', Action: 'kinesis:ListStreams', Resource: '*' }
    const made = execFileSync('/usr/bin/python3', [new URL('users.py', import.meta.url).pathname, 'script', '000000000000', JSON.stringify(statement)], { encoding: 'utf8' })
    ;[process.env.AWS_ACCESS_KEY_ID, process.env.AWS_SECRET_ACCESS_KEY] = made.trim().split(' ')
    for (const version of [1, 2]) {
        const send = cluster(version)
        check(`HTTP/${version}: what he may do`, await until(10000, () => send('ListStreams').then(a => a.StreamNames.length > 0, () => false)))
        const e = await refused('what he may not', send('DeleteStream', { StreamName: 'orders' }), 'AccessDeniedException')
        check('with the reason', /user\/script is not authorized to perform: kinesis:DeleteStream/.test(e?.message), e?.message)
        send.close()
    }
}

await run('access by script', user)
