# Install rules for systemd units, man pages and documentation. client/ and server/ install the
# programs.
install(FILES sluice.service DESTINATION lib/systemd/system COMPONENT sluice)
install(FILES sluiced.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8 COMPONENT sluice)
if(SLUICE_WORKER)
    install(FILES sluice-worker.service sluice-function.socket sluice-function@.service
        DESTINATION lib/systemd/system COMPONENT sluice-worker)
    install(FILES sluice-worker.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8 COMPONENT sluice-worker)
endif()
install(FILES sluice.conf DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT sluice)
install(DIRECTORY manual DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT sluice FILES_MATCHING
    PATTERN "*.md" PATTERN "*.svg" PATTERN "*.png")
install(FILES monitoring/sluice.rules.yml monitoring/sluice.dashboard.json
    DESTINATION ${CMAKE_INSTALL_DATADIR}/sluice/monitoring COMPONENT sluice)
install(FILES ../README.md ../LICENSE debian/copyright DESTINATION ${CMAKE_INSTALL_DOCDIR}
    COMPONENT tree)
