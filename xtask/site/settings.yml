# Zensical's settings. `build_site.py` adds the navigation and the addresses.
site_name: AgentCoord
site_dir: html
edit_uri: edit/main/docs/
extra_css: [site.css]

theme:
  variant: modern
  font: false
  features:
    - content.action.edit
    - content.code.copy
    - navigation.footer
    - navigation.sections
    - navigation.tabs
    - search.highlight
    - toc.follow
    # A second sidebar would leave no room for code.
    - toc.integrate
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default, toggle: { icon: lucide/sun, name: Dark theme } }
    - { media: "(prefers-color-scheme: dark)", scheme: slate, toggle: { icon: lucide/moon, name: Light theme } }

# The default extensions would give a meaning to text that GitHub leaves alone.
markdown_extensions:
  - attr_list
  - md_in_html
  - tables
  - toc: { permalink: true }
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - { name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format "" }
