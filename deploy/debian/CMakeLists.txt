# `cmake --build build --target deb` builds the packages in build/deb. To add a package, give its
# install rules a COMPONENT, add that name to `packages`, and set its description and section below.
# All other settings are shared.
set(packages sluice sluice-worker libsluice libsluice-dev sluice-agent sluice-query)
# The library's package is named after its soname, so that dpkg installs a new interface next to the
# old ones, which linked programs still need. No package may be called libsluice or conflict with
# that name: the first releases used it, and an upgrade would delete their library.
set(library_package libsluice${SLUICE_INTERFACE})
# The default maintainer is a placeholder: mail to this address does not leave the machine.
set(SLUICE_MAINTAINER "Sluice <sluice@sluice.localhost>" CACHE
    STRING "who answers for the Debian packages: Name <address>")

set(SLUICE_CHANGES "" CACHE FILEPATH "what the packages' changelog says (deploy/release writes it)")
set(changes "  * Built from the source tree of this version.")
if(SLUICE_CHANGES)
    file(READ ${SLUICE_CHANGES} changes)
endif()

# The version increases with every commit. A tree without git history, such as a release archive,
# gets the plain project version.
set(version ${SLUICE_PACKAGE_VERSION})
set(date "Thu, 01 Jan 2026 00:00:00 +0000")
if(DEFINED ENV{SOURCE_DATE_EPOCH})
    string(TIMESTAMP date "%a, %d %b %Y %H:%M:%S +0000" UTC)
endif()
find_package(Git QUIET)
if(GIT_FOUND)
    execute_process(COMMAND ${CMAKE_COMMAND} -E env TZ=UTC0 ${GIT_EXECUTABLE} log -1
        --date=format-local:%Y%m%d%H%M%S "--format=%cd.%h;%cD"
        WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} OUTPUT_VARIABLE commit
        OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
    if(commit)
        list(GET commit 0 number)
        list(GET commit 1 date)
        string(APPEND version "+${number}")
    endif()
endif()

cmake_host_system_information(RESULT suite QUERY DISTRIB_VERSION_CODENAME)
if(NOT suite)
    set(suite unstable)
endif()
configure_file(changelog.in changelog @ONLY)
configure_file(shlibs.in shlibs @ONLY)
foreach(package ${packages})
    string(REGEX REPLACE "^libsluice$" ${library_package} name ${package})
    string(TOUPPER ${package} PACKAGE)
    set(CPACK_DEBIAN_${PACKAGE}_PACKAGE_NAME ${name})
    install(FILES copyright ${CMAKE_CURRENT_BINARY_DIR}/changelog DESTINATION share/doc/${name}
        COMPONENT ${package} EXCLUDE_FROM_ALL)
endforeach()
# The installed sluice.conf is minimal, so that new settings do not change it: dpkg prompts at an
# upgrade if both the user and the package have changed a conffile.
install(FILES sluice.conf DESTINATION /etc/sluice COMPONENT sluice EXCLUDE_FROM_ALL)
# Directory for the agent's configuration.
install(DIRECTORY DESTINATION /etc/sluice COMPONENT sluice-agent EXCLUDE_FROM_ALL)
install(FILES user.conf DESTINATION lib/systemd/system/sluice.service.d COMPONENT sluice
    EXCLUDE_FROM_ALL)
install(PROGRAMS create-secrets create-user DESTINATION libexec/sluice COMPONENT sluice
    EXCLUDE_FROM_ALL)
foreach(client sluice-worker sluice-agent)
    install(FILES local-node.conf DESTINATION lib/systemd/system/${client}.service.d
        COMPONENT sluice EXCLUDE_FROM_ALL)
endforeach()
install(FILES README.Debian DESTINATION share/doc/sluice COMPONENT sluice EXCLUDE_FROM_ALL)
foreach(package ${packages})
    # Must be the last install rule of each package.
    install(SCRIPT finish.cmake COMPONENT ${package} EXCLUDE_FROM_ALL)
endforeach()

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_DIRECTORY ${PROJECT_BINARY_DIR}/deb)
set(CPACK_PACKAGE_VERSION ${SLUICE_VERSION})
set(CPACK_PACKAGE_CONTACT ${SLUICE_MAINTAINER})
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_SET_DESTDIR ON) # for /etc
set(CPACK_STRIP_FILES ON)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ
    GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_COMPONENTS_ALL ${packages})
set(CPACK_COMPONENTS_GROUPING IGNORE)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_VERSION ${version})
set(CPACK_DEBIAN_PACKAGE_SOURCE sluice)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)

set(CPACK_COMPONENT_SLUICE_DESCRIPTION "node and command of a replicated record-stream platform
Sluice keeps streams of records on several machines: an acknowledged record
is on the disks of a majority, and is never lost, reordered or changed.
Clients speak its own protocol or the Kinesis API.
.
This package has the node (sluiced) with its service, and the command sluice.")
set(CPACK_DEBIAN_SLUICE_PACKAGE_SECTION net)
set(CPACK_DEBIAN_SLUICE_PACKAGE_DEPENDS adduser)
set(CPACK_DEBIAN_SLUICE_PACKAGE_RECOMMENDS ca-certificates)
set(CPACK_DEBIAN_SLUICE_PACKAGE_SUGGESTS "librdkafka1 (>= 2.6.1)") # for sluice migrate
set(CPACK_DEBIAN_SLUICE_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/conffiles
    ${CMAKE_CURRENT_SOURCE_DIR}/postinst ${CMAKE_CURRENT_SOURCE_DIR}/prerm
    ${CMAKE_CURRENT_SOURCE_DIR}/postrm)

# The worker is a separate package, because a node needs none of its store and format libraries.
set(CPACK_COMPONENT_SLUICE-WORKER_DESCRIPTION "deliveries and functions of the record-stream platform Sluice
Writes streams of a Sluice cluster to object stores, databases and HTTP
endpoints, as the cluster's deliveries say, and runs users' functions.
.
This package has the worker, which can run on any machine that reaches the
cluster.")
set(CPACK_DEBIAN_SLUICE-WORKER_PACKAGE_SECTION net)
set(CPACK_DEBIAN_SLUICE-WORKER_PACKAGE_DEPENDS "adduser, bubblewrap, nftables")
# The worker uses commands of sluice-query that older versions lack.
set(CPACK_DEBIAN_SLUICE-WORKER_PACKAGE_BREAKS "sluice-query (<< ${version})")
set(CPACK_DEBIAN_SLUICE-WORKER_PACKAGE_RECOMMENDS "ca-certificates, tzdata")
# For sluice-runtime.
set(CPACK_DEBIAN_SLUICE-WORKER_PACKAGE_SUGGESTS "python3-venv, nodejs, npm, build-essential, cmake")
set(CPACK_DEBIAN_SLUICE-WORKER_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/worker/postinst
    ${CMAKE_CURRENT_SOURCE_DIR}/worker/prerm ${CMAKE_CURRENT_SOURCE_DIR}/worker/postrm)

set(CPACK_COMPONENT_LIBSLUICE_DESCRIPTION "client library of the record-stream platform Sluice
Puts records into streams of a Sluice cluster and reads them.
.
This package has the shared library.")
set(CPACK_DEBIAN_LIBSLUICE_PACKAGE_SECTION libs)
set(CPACK_DEBIAN_LIBSLUICE_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_BINARY_DIR}/shlibs
    ${CMAKE_CURRENT_SOURCE_DIR}/triggers)

set(CPACK_COMPONENT_LIBSLUICE-DEV_DESCRIPTION "client library of the record-stream platform Sluice, for programmers
Puts records into streams of a Sluice cluster and reads them.
.
This package has the headers, the static library, and the flags for pkg-config
and CMake.")
set(CPACK_DEBIAN_LIBSLUICE-DEV_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_LIBSLUICE-DEV_PACKAGE_DEPENDS
    "${library_package} (= ${version}), libprotobuf-c-dev, libuv1-dev, liblz4-dev, \
libzstd-dev, libssl-dev")

set(CPACK_COMPONENT_SLUICE-AGENT_DESCRIPTION "puts log files into streams of the record-stream platform Sluice
Follows log files through every way of rotating them, and puts each line into
a stream. Takes the configuration of the Kinesis Agent.
.
This package has the agent with its service.")
set(CPACK_DEBIAN_SLUICE-AGENT_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_SLUICE-AGENT_PACKAGE_DEPENDS adduser)
set(CPACK_DEBIAN_SLUICE-AGENT_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/agent/postinst
    ${CMAKE_CURRENT_SOURCE_DIR}/agent/prerm ${CMAKE_CURRENT_SOURCE_DIR}/agent/postrm)

set(CPACK_COMPONENT_SLUICE-QUERY_DESCRIPTION "SQL over streams of the record-stream platform Sluice
Answers the questions of 'sluice sql', and lets sluice-worker write objects
in Apache Parquet. It has 70 MB, because the library DuckDB comes with it.")
set(CPACK_DEBIAN_SLUICE-QUERY_PACKAGE_SECTION database)
include(CPack)

set(programs sluiced sluice sluice-agent sluice-worker sluice-query duckdb)
add_custom_target(deb COMMAND ${CMAKE_COMMAND} -E rm -rf ${CPACK_PACKAGE_DIRECTORY}
    COMMAND ${CMAKE_CPACK_COMMAND} --config ${PROJECT_BINARY_DIR}/CPackConfig.cmake
    DEPENDS ${programs} sluice_archive sluice_shared
    WORKING_DIRECTORY ${PROJECT_BINARY_DIR} USES_TERMINAL VERBATIM)

# The portable archive has the files of the program packages, and the libraries that they need.
add_custom_target(openssl COMMAND ${PROJECT_SOURCE_DIR}/deploy/openssl ${PROJECT_BINARY_DIR}/openssl
    USES_TERMINAL VERBATIM)
add_custom_target(archive COMMAND ${PROJECT_SOURCE_DIR}/deploy/archive ${PROJECT_BINARY_DIR}
    DEPENDS ${programs} openssl USES_TERMINAL VERBATIM)
