"""Tries PHP sites, and files that fall through to an application, on one node with php-fpm."""

import argparse
import tempfile
from pathlib import Path

import applications
import recipes
import responses
import scripts
import traps
from beside_nginx import check_beside_nginx
from gateway import Gateway
from lab.cluster import Cluster
from lab.php import serving_php
from lab.process import ending_descendants

CHECKS = [
    check_beside_nginx,
    scripts.check_directories,
    scripts.check_releases,
    scripts.check_mirror,
    traps.check_sources,
    traps.check_uploads,
    traps.check_access_rules,
    traps.check_front_controller_rules,
    traps.check_front_controller_layouts,
    traps.check_headers,
    responses.check_responses,
    responses.check_standard_error,
    responses.check_cache,
    responses.check_pools,
    responses.check_malformed_responses,
    applications.check_slow_download,
    applications.check_work_after_response,
    applications.check_background_jobs,
    applications.check_written_files,
    applications.check_private_files,
    applications.check_parameters,
    applications.check_git,
    recipes.check_wordpress,
    recipes.check_front_controller,
    recipes.check_public_files,
    recipes.check_generated_site,
]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    binary = str(parser.parse_args().binary.resolve())
    # With this setting, PHP runs any file that it is told to, so only gwnode keeps uploads from running.
    settings = ["security.limit_extensions ="]
    with tempfile.TemporaryDirectory() as name, ending_descendants(), serving_php(Path(name), "php", settings) as php:
        gateway = Gateway(Cluster(binary, Path(name)), php)
        for run_check in CHECKS:
            run_check(gateway)


if __name__ == "__main__":
    main()
