# Stands in for gh. It only knows the latest pull request, which $TOP/pull-request describes in shell variables.
set -e
. "$TOP/git.sh"
url=https://example.invalid/acme/shop
number=0
[ ! -e "$TOP/pull-request" ] || . "$TOP/pull-request"

respond() { printf '{"data":{"repository":{%s}}}\n' "$1"; }

describe() {
    printf '{"number":%s,"url":"%s","state":"%s","baseRefName":"main",' $number $url/pull/$number "$state"
    [ ! -e "$TOP/needs-review" ] || printf '"mergeStateStatus":"BLOCKED","reviewDecision":"REVIEW_REQUIRED",'
    [ -z "$merge" ] || printf '"mergeCommit":{"oid":"%s"},' "$merge"
    printf '"body":"%s",' "$(perl -pe 's/["\\]/\\$&/g; s/\n/\\n/' "$TOP/description")"
    printf '"headRefOid":"%s"}' "${head:-$(git --git-dir "$TOP/server" rev-parse "$branch")}"
}

case "$*" in
"repo view"*) echo $url ;;
"pr create"*)
    cat > "$TOP/description"
    until [ "$1" = --head ]; do shift; done
    echo "number=$((number + 1)) branch=$2 state=OPEN" > "$TOP/pull-request"
    echo $url/pull/$((number + 1))
    ;;
"pr edit"*) cat > "$TOP/description" ;;
"pr merge"*)
    [ ! -e "$TOP/needs-review" ] || { echo 'a review is required' >&2; exit 1; }
    if [ -e "$TOP/only-squash" ]; then merge_on_server Squash; else merge_on_server Merge; fi
    ;;
*pr_number=*) respond "\"pullRequest\":$(describe)" ;;
*"headRefName=$branch") respond "\"pullRequests\":{\"nodes\":[$(describe)]}" ;;
*) respond '"pullRequests":{"nodes":[]}' ;;
esac
