name: Prepare the container
description: Adds what the make targets do not install themselves.

runs:
  using: composite
  steps:
    - name: Install make
      shell: bash
      run: apt-get update && apt-get install --yes --no-install-recommends make
    - name: Install micromamba, for the tools that Debian lacks
      uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
        generate-run-shell: false
    - name: Trust the checkout, which belongs to the runner's user
      shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
