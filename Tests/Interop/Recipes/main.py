"""Runs each recipe of the page with a node of its own. `Tests/run recipes -- WORD…` selects by heading."""

import contextlib
import shutil
import sys
import tempfile
from pathlib import Path

import django_recipes
import s3_recipe
import web_recipes
from deployment import Deployment, read_recipes
from lab import ROOT
from lab.browser import Browser
from lab.checks import check, skip
from lab.process import ending_descendants

PAGE = ROOT / "docs/traffic/recipes.md"
TESTS = {
    "Django with gunicorn": django_recipes.with_gunicorn,
    "A single-page application with an API": web_recipes.single_page_application,
    "An application under a sub-path": django_recipes.under_a_sub_path,
    "WebSockets": web_recipes.websockets,
    "Event streams": web_recipes.event_streams,
    "S3": s3_recipe.signed_requests,
}


def main(binary, words):
    recipes = read_recipes(PAGE)
    check("every recipe has a test, and every test a recipe", holds=recipes.keys() == TESTS.keys())
    headings = [heading for heading in recipes if not words or any(word in heading for word in words)]
    if not headings:
        sys.exit(f"No recipe has one of these words in its heading. The recipes are: {', '.join(recipes)}")
    if "S3" in headings and not shutil.which("minio"):
        skip("recipe S3", "minio is not installed; `make checkers` does it if micromamba is on the PATH")
        headings.remove("S3")
    with tempfile.TemporaryDirectory() as name, ending_descendants(), Browser(Path(name, "browser")) as browser:
        browser.devtools("Security.setIgnoreCertificateErrors", ignore=True)
        for number, heading in enumerate(headings):
            print(f"-- {heading}", flush=True)
            with contextlib.ExitStack() as stack:
                site = Deployment(binary, recipes, heading, Path(name, str(number)), stack)
                try:
                    TESTS[heading](site, browser)
                except Exception:
                    print(f"FAILED: recipe {heading}\n{site.cluster.log_tails()}", flush=True)
                    raise
                browser.open("about:blank")
    print(f"Recipes: passed; {len(headings)} of {len(recipes)} run")


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
