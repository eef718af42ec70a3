# mkdocs build --strict -f docs/site/mkdocs.yml     writes build/site
site_name: failover
site_description: Host migration for multiplayer games and single-instance services
docs_dir: ..
site_dir: ../../build/site
exclude_docs: |
  site/*
  !site/page.css
extra_css: [site/page.css]
hooks: [hooks.py]   # adds the top-level pages and builds the navigation
theme: {name: readthedocs, highlightjs: false}   # Pygments highlights code, so no external scripts are loaded
plugins: [search]
markdown_extensions:
  - toc: {permalink: true}
  - md_in_html
  - codehilite: {css_class: highlight, guess_lang: false}
validation:
  omitted_files: warn
  links: {anchors: warn, unrecognized_links: warn, not_found: warn}
