# Puts what the gate says under the pull request, in one comment for each workflow, which is rewritten. Apart from `bench`, because
# code of a fork must not run with the right to write: this one runs code of the main branch alone.
name: bench-comment

on:
  workflow_run:
    workflows: [bench]
    types: [completed]

permissions:
  actions: read
  pull-requests: write

jobs:
  comment:
    runs-on: ubuntu-latest
    if: github.event.workflow_run.event == 'pull_request'
    steps:
      # A run that failed before the gate has no report, and its pull request must not keep the verdict of an earlier commit.
      - uses: actions/download-artifact@v8
        continue-on-error: true
        with:
          pattern: consensus-bench*
          path: report
          run-id: ${{ github.event.workflow_run.id }}
          github-token: ${{ github.token }}
      - uses: actions/github-script@v9
        with:
          script: |
            const fs = require('fs');
            const run = context.payload.workflow_run;
            // A single artifact is unpacked into the folder itself, and each of several into a folder of its name.
            const inner = fs.existsSync('report') ? fs.readdirSync('report').sort().map(name => `report/${name}`) : [];
            const folders = ['report', ...inner].filter(folder => fs.existsSync(`${folder}/pull-request`));
            // Both files are a stranger's: the number must be one, and the text is only ever shown.
            const named = async () => {
              const number = Number(fs.readFileSync(`${folders[0]}/pull-request`, 'utf8').trim());
              return Number.isInteger(number) && number > 0
                ? [(await github.rest.pulls.get({ ...context.repo, pull_number: number })).data] : [];
            };
            const ofBranch = async () => {
              const head = `${run.head_repository.owner.login}:${run.head_branch}`;
              return (await github.rest.pulls.list({ ...context.repo, head })).data;
            };
            const all = await (folders.length ? named() : ofBranch());
            const pulls = all.filter(pull => pull.head.sha === run.head_sha);
            if (!pulls.length) core.notice('no comment: the report is not of the pull request that it names');
            // The pass of one suite must not replace the regression of another.
            const marker = `<!-- consensus-bench gate of workflow ${run.workflow_id} -->`;
            // Of an earlier commit's verdict nothing may be left standing.
            const none = `**The gate came to no report on ${run.head_sha}.** Its log says why.`;
            const reportIn = folder => fs.existsSync(`${folder}/comment.md`)
              ? fs.readFileSync(`${folder}/comment.md`, 'utf8').slice(0, 64000 / folders.length - 10) : none;
            const failed = run.conclusion === 'success' ? [] : [`**The workflow did not pass (${run.conclusion}).**`];
            const body = [marker, ...failed, ...(folders.length ? folders.map(reportIn) : [none])].join('\n\n');
            for (const pull of pulls) {
              const comments = await github.paginate(github.rest.issues.listComments,
                { ...context.repo, issue_number: pull.number });
              const own = comments.find(comment => comment.user.type === 'Bot' && comment.body.startsWith(marker));
              if (own) {
                await github.rest.issues.updateComment({ ...context.repo, comment_id: own.id, body });
              } else {
                await github.rest.issues.createComment({ ...context.repo, issue_number: pull.number, body });
              }
            }
