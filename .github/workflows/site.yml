# Publishes the manual. Set the repository's Pages source to "GitHub Actions" first.
name: site

on:
  push:
    branches: [main]
    paths: [docs/**, xtask/site/**, xtask/src/site.rs, .github/workflows/site.yml]
  workflow_dispatch:

concurrency: site

jobs:
  publish:
    runs-on: ubuntu-latest
    permissions: { contents: read, id-token: write, pages: write }
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - uses: actions/checkout@v5
      - id: pages
        uses: actions/configure-pages@v5
      - run: cargo xtask site --url "$SITE_URL" --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
        env:
          SITE_URL: ${{ steps.pages.outputs.base_url }}
      - uses: actions/upload-pages-artifact@v4
        with:
          path: target/site/html
      - id: deploy
        uses: actions/deploy-pages@v4
