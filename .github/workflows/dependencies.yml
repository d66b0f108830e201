name: dependencies

on:
  schedule:
    - cron: "43 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    container: golang:1.26-bookworm # the newest patch release, whose standard library is checked too
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: go run golang.org/x/vuln/cmd/govulncheck@latest ./...

  updates:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container: golang:1.26-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Update the modules that the binary links
        run: |
          go get -u ./...
          go mod tidy
          for module in test/go.mod test/*/go.mod; do
            go -C "$(dirname "$module")" mod tidy
          done
          git diff > updates.patch
      - uses: actions/upload-artifact@v4
        with:
          name: updates
          path: updates.patch
      - run: go vet ./...
      - name: Fail if there are updates; apply them with git apply updates.patch
        run: git diff --exit-code go.mod
